/**
 * Starts a member: opens its directory, or initializes it by bootstrapping or joining a cluster,
 * recovers the system group, and then delegates to an {@link Engine}.
 */

import { QuorateError } from '../base/errors.ts';
import { knownFeatures } from '../base/features.ts';
import { parseJson } from '../base/json.ts';
import { encodeJson } from '../base/json-bytes.ts';
import type { Random } from '../ports/random.ts';
import type { Hints } from './cluster/address-resolver.ts';
import { Bootstrap } from './cluster/bootstrap.ts';
import type { BootstrapStatus } from './cluster/bootstrap-status.ts';
import {
  encodeFirstView,
  FIRST_VIEW_BYTES_MAX,
  FIRST_VIEW_FILE,
  type FirstView,
  firstViewOf,
} from './cluster/first-view.ts';
import {
  bootstrapState,
  clusterIdFrom,
  type Founder,
  otherTokenError,
} from './cluster/initial-state.ts';
import { JOINING_FILE, joiningIncarnation } from './cluster/join-incarnation.ts';
import { Joining } from './cluster/joining.ts';
import { SystemMachine, type SystemState } from './cluster/system-machine.ts';
import { Context } from './context.ts';
import { EarlyRequests } from './early-requests.ts';
import type { Effect } from './effect.ts';
import { Engine, type EngineInit } from './engine.ts';
import { noPeers } from './errors.ts';
import type { Event } from './event.ts';
import { beginAtOrigin } from './group/origin.ts';
import { GroupState } from './group/state.ts';
import { Quarantine, readQuarantine } from './guards/quarantine.ts';
import { SYSTEM_GROUP } from './ids.ts';
import { DiskRequests } from './log/disk-requests.ts';
import type { Identity } from './log/identity.ts';
import type { MemberLog } from './log/member-log.ts';
import { foundLog, type OpenedLog, openLog } from './log/opening.ts';
import type { LogOptions } from './log/settings.ts';
import type { Self } from './peers/handshake.ts';
import type { EngineSettings } from './settings.ts';
import { SnapshotWork } from './snapshots/snapshot-work.ts';

/** How a member with an empty directory starts. Ignored if the directory already has data. */
export type Beginning =
  /**
   * Bootstraps a cluster with these initial members, which all have the same configuration, or
   * joins through them if the cluster already exists.
   */
  | { readonly type: 'found'; readonly founders: readonly Founder[]; readonly token: string }
  /** Joins a cluster by trying these addresses in turn, repeatedly. */
  | {
      readonly type: 'join';
      readonly addresses: () => readonly string[];
      readonly token: string;
      /** Other clusters reject the attempt. Default: any cluster is joined. */
      readonly clusterId?: number;
    };

type Bootstrapping = Beginning & { readonly type: 'found' };

export interface StartupOptions {
  readonly name: string;
  /** The address at which other members reach this one. */
  readonly address: string;
  /** Whether `address` replaces the registered address of an existing member. */
  readonly moves: boolean;
  /** Whether a process may join from this address. */
  readonly admits: (address: string) => boolean;
  readonly tags: Readonly<Record<string, string>>;
  readonly beginning: Beginning;
  /** Whether a new directory may replace the member with this name after it lost its disk. */
  readonly replaceLostDisk: boolean;
  /**
   * Whether only an operator can add and remove members, as in etcd. If so, the cluster bootstraps
   * as configured, without checking with the peers.
   */
  readonly isOperated: boolean;
  /**
   * Whether the cluster manages itself. Members then come and go without warnings, and an upgrade has
   * a rollback window.
   */
  readonly isManaged?: boolean;
  /** See `ClusterOrigin`. */
  readonly hasMinimumLevel?: boolean;
  readonly settings: EngineSettings;
  readonly log: LogOptions;
  readonly random: Random;
  /** A MAC keyed with the join secret, if one is configured. */
  readonly mac: Self['mac'];
  /** Schedules a turn for work that did not arrive as an event, such as in a machine's store. */
  readonly wake: () => void;
}

/** The state recovered from a member's directory. */
interface Found {
  readonly identity: Identity;
  readonly view: FirstView;
  readonly loaded: Pick<
    EngineInit,
    'system' | 'systemState' | 'systemApplied' | 'snapshots' | 'quarantine'
  >;
}

type Phase =
  | { readonly type: 'opening' }
  /** The process is bootstrapping or joining a cluster. */
  | { readonly type: 'looking'; readonly seeker: Pick<Joining, 'handle'> }
  | { readonly type: 'running'; readonly engine: Engine }
  | { readonly type: 'failed' };

export class Startup {
  readonly #options: StartupOptions;
  readonly #disk = new DiskRequests();
  readonly #early = new EarlyRequests();
  #phase: Phase = { type: 'opening' };
  readonly #effects: Effect[] = [];
  #nowMs = 0;

  constructor(options: StartupOptions) {
    this.#options = options;
    openLog(this.#disk, options.log, (opened) => {
      if (opened instanceof QuorateError) this.#fail(opened);
      else if (opened === 'new') this.#begin();
      else this.#recovered(opened);
    });
  }

  /** The running member, once it is opened. */
  get engine(): Engine | undefined {
    return this.#phase.type === 'running' ? this.#phase.engine : undefined;
  }

  /** Handles an event and returns the effects to execute, in order. */
  handle(event: Event): readonly Effect[] {
    if (this.#phase.type === 'running') return this.#phase.engine.handle(event);
    if (event.type === 'tick') this.#nowMs = event.nowMs;
    if (event.type === 'disk') this.#disk.complete(event.operation, event.result);
    else if (event.type === 'close') this.#fail(undefined);
    else if (this.#phase.type === 'looking') this.#phase.seeker.handle(event);
    // Nothing can handle the handshake yet. Close the link so that the peer redials promptly.
    else if (event.type === 'link-accepted')
      this.#effects.push({ type: 'close', link: event.link });
    this.#early.handle(event, this.#effects);
    for (const operation of this.#disk.take()) this.#effects.push({ type: 'disk', operation });
    // Empty the array in place, because a joining process appends to the same one.
    return this.#effects.splice(0);
  }

  #begin(): void {
    const { beginning, isOperated, name } = this.#options;
    if (beginning.type === 'join')
      return this.#withIncarnation((incarnation) => this.#join(incarnation, beginning));
    const others = beginning.founders.filter((founder) => founder.name !== name);
    if (isOperated || others.length === 0) return this.#found(beginning.founders, beginning.token);
    // Requests are buffered while this process waits for its peers.
    this.#effects.push({ type: 'waiting' });
    this.#withIncarnation((incarnation) => this.#gather(incarnation, beginning));
  }

  /** Bootstraps without contacting peers: an operator configured the cluster, or there are none. */
  #found(founders: readonly Founder[], token: string): void {
    const { name, isOperated } = this.#options;
    const incarnation = this.#drawId();
    // The recorded incarnation later shows how the cluster was bootstrapped; see hasOtherToken.
    const members = isOperated ? founders : founders.map((each) => ({ ...each, incarnation }));
    const state = bootstrapState(members, clusterIdFrom(token, founders));
    const own = state.members.find((member) => member.name === name);
    if (own === undefined) {
      const message = `${name} is not one of the initial members: ${founders.map((f) => f.name).join(', ')}`;
      return this.#fail(new QuorateError('invalid-config', message));
    }
    this.#settle({ memberId: own.id, incarnation }, { founder: true, state });
  }

  #withIncarnation(then: (incarnation: number) => void): void {
    joiningIncarnation(
      this.#disk,
      () => this.#drawId(),
      (incarnation) => {
        if (incarnation instanceof QuorateError) this.#fail(incarnation);
        else then(incarnation);
      },
    );
  }

  #gather(incarnation: number, beginning: Bootstrapping): void {
    const { name, address } = this.#options;
    const { founders, token } = beginning;
    const bootstrap = new Bootstrap({
      own: { ...this.#bootstrapStatus(incarnation), address },
      founders,
      peers: this.#peersInit(),
      nowMs: this.#nowMs,
      effects: this.#effects,
      decided: (verdict) => {
        if (verdict.type === 'found') {
          const { state } = verdict;
          const { id } = state.members.find((member) => member.name === name)!;
          this.#settle({ memberId: id, incarnation }, { founder: true, state });
        } else if (verdict.type === 'other-token') {
          this.#reject(otherTokenError());
        } else if (verdict.type === 'join' || this.#options.replaceLostDisk) {
          const others = founders.filter((founder) => founder.name !== name);
          const addresses = others.map((founder) => founder.address);
          this.#join(incarnation, { type: 'join', addresses: () => addresses, token });
        } else {
          this.#reject(lostDiskError(name));
        }
      },
    });
    this.#phase = { type: 'looking', seeker: bootstrap };
  }

  #join(incarnation: number, beginning: Beginning & { readonly type: 'join' }): void {
    const { addresses, token, clusterId = 0 } = beginning;
    const { name, address, tags, replaceLostDisk } = this.#options;
    const joining = new Joining({
      call: { name, address, tags, incarnation, features: knownFeatures },
      status: this.#bootstrapStatus(incarnation),
      token,
      clusterId,
      replaces: replaceLostDisk,
      addresses,
      peers: this.#peersInit(),
      nowMs: this.#nowMs,
      effects: this.#effects,
      joined: ({ clusterId, id, members }) => {
        const state = { ...bootstrapState([], clusterId), members };
        this.#settle({ memberId: id, incarnation }, { founder: false, state });
      },
      failed: (error) => this.#fail(error),
    });
    this.#phase = { type: 'looking', seeker: joining };
  }

  #peersInit(): ConstructorParameters<typeof Joining>[0]['peers'] {
    const { settings, random, mac } = this.#options;
    return { settings: settings.peers, random, mac };
  }

  /** The status that this process reports to peers that have no cluster yet. */
  #bootstrapStatus(incarnation: number): BootstrapStatus {
    const { name, beginning } = this.#options;
    if (beginning.type === 'join') return { name, incarnation };
    const founders = beginning.founders.map((founder) => founder.name);
    return { name, incarnation, founders, token: beginning.token };
  }

  /** Initializes the directory. The identity is written last. */
  #settle(found: { memberId: number; incarnation: number }, view: FirstView): void {
    this.#phase = { type: 'opening' };
    const { clusterId } = view.state;
    const identity: Identity = { clusterId, name: this.#options.name, ...found };
    const content = encodeFirstView(view);
    this.#disk.run({ type: 'write-atomically', path: FIRST_VIEW_FILE, content }, (error) => {
      if (error !== null) return this.#fail(error);
      foundLog(this.#disk, identity, this.#options.log, (opened) => {
        if (opened instanceof QuorateError) return this.#fail(opened);
        // Remove the join file, so that its incarnation is not reused if the directory loses its
        // identity.
        this.#disk.run({ type: 'remove', path: JOINING_FILE }, () => this.#recovered(opened));
      });
    });
  }

  #recovered({ log, identity, report }: OpenedLog): void {
    this.#log('info', { ...report }, 'recovered the log');
    const { name } = this.#options;
    if (identity.name !== name) {
      const fields = { name, directoryOf: identity.name };
      this.#log('warn', fields, 'the data directory was created by a member with a different name');
    }
    if (report.damage !== undefined) {
      this.#log('warn', { err: report.damage }, 'the log is corrupt; repairing it as requested');
    }
    const read = {
      type: 'read-whole',
      path: FIRST_VIEW_FILE,
      bytesMax: FIRST_VIEW_BYTES_MAX,
    } as const;
    this.#disk.bytes(read, (bytes) => {
      const view = firstViewOf(bytes);
      if (view instanceof QuorateError) this.#fail(view);
      else this.#loadSystem(log, identity, view);
    });
  }

  #loadSystem(log: MemberLog, identity: Identity, view: FirstView): void {
    const { founder, state } = view;
    const system = new SystemMachine(state, () => this.engine?.systemChanged());
    const group = log.openGroup(SYSTEM_GROUP);
    // A joining member uses the initial state from the leader only once its log has begun with that
    // state.
    const beginning = founder ? state : group.lastIndex() > 0 ? view.beginning : undefined;
    if (beginning !== undefined) {
      const voters = beginning.members.map(({ id }) => id);
      beginAtOrigin(log, group, voters, encodeJson(beginning));
    }
    const { random, settings } = this.#options;
    const context = new Context({
      self: identity.memberId,
      clusterId: identity.clusterId,
      settings,
      random,
      disk: this.#disk,
      log,
      repair: this.#options.log.repair ?? false,
      // Before the engine exists, there is no work that a turn could run.
      wake: () => {
        if (this.engine !== undefined) this.#options.wake();
      },
    });
    const snapshots = new SnapshotWork(context);
    const systemState = new GroupState();
    const load = (quarantine: Quarantine): void => {
      snapshots.load(group, { machine: system, state: systemState }, (applied) => {
        if (applied instanceof QuorateError) return this.#fail(applied);
        const { voters } = group.initialState().configuration;
        const alone = voters.length === 1 && voters[0] === identity.memberId;
        if (alone && log.isSuspect(SYSTEM_GROUP)) return this.#fail(noPeers());
        const loaded = { system, systemState, systemApplied: applied, snapshots, quarantine };
        this.#run(context, { identity, view, loaded });
      });
    };
    snapshots.lookUp((error) => {
      if (error !== null) return this.#fail(error);
      readQuarantine(this.#disk, (rows) => {
        if (rows instanceof QuorateError) this.#fail(rows);
        else load(new Quarantine(this.#disk, rows));
      });
    });
  }

  #run(context: Context, found: Found): void {
    const { address, moves, admits, tags, beginning, mac } = this.#options;
    const { identity, view, loaded } = found;
    const { clusterId, memberId: self, incarnation } = identity;
    context.nowMs = this.#nowMs;
    context.isManaged = this.#options.isManaged === true;
    const engine = new Engine({
      ...loaded,
      context,
      presence: { incarnation, address, moves, tags },
      admits,
      membersAtJoin: view.state.members,
      hints: hintsFrom(beginning),
      keepBeginning: (bytes, then) => this.#keepBeginning(view, bytes, then),
      beginning: view.founder ? view.state : undefined,
      hasMinimumLevel: this.#options.hasMinimumLevel === true,
      isOperated: this.#options.isOperated,
      mac,
    });
    this.#phase = { type: 'running', engine };
    this.#effects.push({ type: 'opened', self, clusterId });
    for (const request of this.#early.take()) this.#effects.push(...engine.handle(request));
  }

  #keepBeginning(
    view: FirstView,
    bytes: Uint8Array,
    then: (error: QuorateError | null) => void,
  ): void {
    const beginning = parseJson(new TextDecoder().decode(bytes)) as SystemState;
    const content = encodeFirstView({ ...view, beginning });
    this.#disk.run({ type: 'write-atomically', path: FIRST_VIEW_FILE, content }, then);
  }

  #drawId(): number {
    const { random } = this.#options;
    return 1 + random.below(2 ** 20) * 2 ** 32 + random.uint32();
  }

  #log(level: 'info' | 'warn', fields: Record<string, unknown>, message: string): void {
    this.#effects.push({ type: 'log', level, facts: fields, message });
  }

  /** Fails the startup because it is not allowed as configured, and logs why. */
  #reject(error: QuorateError): void {
    this.#log('warn', { code: error.code, err: error }, error.message);
    this.#fail(error);
  }

  #fail(error: QuorateError | undefined): void {
    this.#phase = { type: 'failed' };
    this.#effects.push({ type: 'closed', error: error ?? null });
  }
}

function lostDiskError(name: string): QuorateError {
  const text =
    `${name} is registered with a different data directory: restore that directory, open ` +
    'the member with replaceLostDisk, or remove the old member first';
  return new QuorateError('wrong-incarnation', text);
}

/** Peer addresses from the startup configuration, in case the registered ones are stale. */
function hintsFrom(beginning: Beginning): Hints {
  const founders = beginning.type === 'found' ? beginning.founders : [];
  const named = new Map(founders.map(({ name, address }) => [name, address]));
  return { named, addresses: beginning.type === 'join' ? beginning.addresses : () => [] };
}
