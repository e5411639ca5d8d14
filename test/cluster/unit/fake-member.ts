/**
 * Member 1 of cluster 7, with an engine whose state the test sets. It leads, and has one group, `g`.
 * The real `MemberControl` and archiver run on top of it.
 */
import { vi } from 'vitest';
import type { QuorateError } from '../../../src/base/errors.ts';
import { type Release, releases } from '../../../src/base/features.ts';
import { encodeJson } from '../../../src/base/json-bytes.ts';
import { MemberControl } from '../../../src/cluster/member/member-control.ts';
import { decodeRequest, type Report, type RolesRequest } from '../../../src/cluster/messages.ts';
import type { RolesCommand } from '../../../src/engine/cluster/roles.ts';
import type { SystemState } from '../../../src/engine/cluster/system-machine.ts';
import { SYSTEM_GROUP } from '../../../src/engine/ids.ts';
import type { Member } from '../../../src/member/member.ts';
import { Registry } from '../../../src/member/monitoring/prometheus.ts';
import { backupOf } from './backups.ts';
import { FakeGroup } from './fake-group.ts';
import type { Rig } from './rig.ts';

interface Call {
  readonly payload: Uint8Array;
  readonly deadlineMs: number;
}

export const endpointOf = (id: number) => ({ name: `m${id}`, address: `m${id}:1` });
export const entryOf = (id: number) => ({ id, ...endpointOf(id) });

export class FakeMember {
  readonly member: Member;
  control: MemberControl;
  readonly state: { -readonly [Field in keyof SystemState]: SystemState[Field] };
  readonly engine;
  readonly replicas = new Map<number, FakeGroup>();
  readonly system: FakeGroup;
  readonly group: FakeGroup;
  releases: Release[] = releases.slice(releases.indexOf('release-0.4'));
  /** The disconnected members. */
  down: number[] = [];
  /** How long the others have been silent. */
  silentMs = 0;
  /** How each member's report differs from a healthy one. */
  readonly reports: Record<number, Partial<Report>> = {};
  readonly evicted: number[] = [];
  readonly proposals: RolesCommand[] = [];
  readonly wake = vi.fn();
  /** The other members' response to a call. */
  readonly respond = vi.fn(
    async (to: number, _request: RolesRequest, _timeoutMs: number): Promise<object> =>
      this.reportOf(to),
  );
  readonly barrier = vi.fn(async (_group: number, _timeoutMs: number) => {});
  onMembership = (): void => {};
  readonly #cleanups: { cleanup(): Promise<void>; isLast: boolean }[] = [];
  readonly #rig: Rig;

  constructor(rig: Rig, size = 1) {
    this.#rig = rig;
    const members = Array.from({ length: size }, (_, at) => ({
      ...entryOf(at + 1),
      incarnation: 1,
      tags: {},
    }));
    this.state = {
      clusterId: 7,
      members,
      removed: [],
      groups: [],
      nextMemberId: size + 1,
      nextGroupId: 1,
    };
    this.system = new FakeGroup(SYSTEM_GROUP, rig.clock);
    this.replicas.set(SYSTEM_GROUP, this.system);
    this.group = this.addGroup('g');
    this.engine = this.#engine();
    this.member = this.#member() as object as Member;
    this.control = new MemberControl(this.member);
  }

  addGroup(name: string): FakeGroup {
    const group = new FakeGroup(this.state.nextGroupId++, this.#rig.clock);
    this.replicas.set(group.id, group);
    this.state.groups = [...this.state.groups, { id: group.id, name, voters: [1] }];
    return group;
  }

  removeGroup({ id }: FakeGroup): void {
    this.replicas.delete(id);
    this.state.groups = this.state.groups.filter((each) => each.id !== id);
  }

  /** Sets the roles, which every group adopts at once. */
  assign(voters: readonly number[], more: Partial<SystemState['roles']> = {}): this {
    this.state.roles = { revision: 1, voters, ...more };
    for (const { configuration } of this.replicas.values())
      Object.assign(configuration, { voters, learners: [1] });
    return this;
  }

  reportOf(id: number): Report {
    const healthy = {
      zone: '',
      host: '',
      isCaughtUp: true,
      isFaulty: false,
      mustStay: false,
      keyIds: [],
    };
    const revision = this.state.roles?.revision ?? 0;
    const confirmed = id === 1 ? [...this.replicas.keys()] : [];
    return { ...healthy, leaving: 'no', revision, confirmed, ...this.reports[id] };
  }

  /** Stops the member, and runs its cleanups. */
  async close(): Promise<void> {
    this.control.stopped.fire(new Error('closed'));
    for (const { cleanup } of this.#cleanups.toSorted((a, b) => +a.isLast - +b.isLast))
      await cleanup();
  }

  #engine() {
    const { state, replicas, evicted } = this;
    const { clock } = this.#rig;
    return {
      self: 1,
      clusterId: 7,
      obstacle: ' (why)',
      quarantines: [] as object[],
      diskPulse: { waitedMs: 0, wroteMs: 0 },
      system: {
        state,
        isRemovedGroup: (id: number) => state.groups.every((each) => each.id !== id),
      },
      cluster: { members: state.members, mergeMembers: vi.fn() },
      barriers: { confirm: () => [...replicas.keys()] },
      hashes: { prove: () => true, log: () => true },
      passive: { hostAll: vi.fn(), hostNew: vi.fn(), failure: () => undefined },
      messages: {
        standIn: {
          replaces: (id: number) => evicted.includes(id),
          evict: (id: number) => evicted.push(id),
        },
      },
      log: {
        space: 'enough',
        probe: vi.fn(),
        group: (id: number) => replicas.get(id)?.log,
        isSuspect: (id: number) => replicas.get(id)?.isSuspect,
      },
      peers: {
        isUp: (id: number) => id !== 1 && !this.down.includes(id),
        anyLacks: () => true,
        silentMs: () => this.silentMs,
        call: (to: number, { payload, deadlineMs }: Call, done: (result: object) => void): void => {
          // The search for a leader sends no payload, and gets no response.
          if (payload.length === 0) return;
          this.respond(
            to,
            decodeRequest(payload.subarray(1)),
            deadlineMs - clock.monotonicMs(),
          ).then(
            (response) => done({ ok: true, value: encodeJson(response) }),
            (error: unknown) => done({ ok: false, error }),
          );
        },
      },
      isAtMinimumLevel: true,
      knows: (release: Release) => this.releases.includes(release),
      replica: (id: number) => replicas.get(id),
      replicas: () => replicas.values(),
    };
  }

  #member() {
    const { clock, logger } = this.#rig;
    const isStopped = () => this.control.stopped.aborted;
    return {
      id: 1,
      name: 'm1',
      advertise: 'm1:1',
      dataDir: 'data',
      logger,
      engine: this.engine,
      metricsRegistry: new Registry(),
      nowMs: clock.monotonicMs,
      wallMs: clock.wallMs,
      after: clock.after,
      wake: this.wake,
      get isClosing() {
        return isStopped();
      },
      requests: { ask: (_: object, start: () => unknown) => start() },
      dispatch: (event: { type: string; group: number; deadlineMs: number }) =>
        event.type === 'read' && this.barrier(event.group, event.deadlineMs - clock.monotonicMs()),
      proposeSystem: async (command: RolesCommand) => this.#apply(command),
      backup: () => this.#backup(),
      stop: (error: QuorateError) => this.control.stopped.fire(error),
      addCleanup: (cleanup: () => Promise<void>, { isLast }: { isLast: boolean }) =>
        this.#cleanups.push({ cleanup, isLast }),
      onMembership: (listener: () => void) => {
        this.onMembership = listener;
      },
    };
  }

  #apply(command: RolesCommand): void {
    this.proposals.push(command);
    const removed = command.type === 'remove-standby' ? command.id : command.evicted;
    this.state.members = this.state.members.filter(({ id }) => id !== removed);
    if (command.type === 'remove-standby') return;
    const { type: _, after, voters, ...rest } = command;
    this.state.roles = { ...rest, revision: after + 1 };
    if (voters !== undefined) this.assign(voters, this.state.roles);
  }

  #backup() {
    const heads = this.state.groups.map(({ id, name }) => {
      const { appliedIndex: index, appliedTerm: term, version } = this.replicas.get(id)!;
      return { id, name, index, term, machine: { kind: 'typed', version, parts: [] } };
    });
    return backupOf(this.#rig, heads);
  }
}
