/**
 * Activates a new machine version once every member supports it. Members announce their versions in
 * the group's log, and the leader activates the highest common one. Failures are reported and
 * retried.
 *
 * The leader dry-runs a migration before proposing it. This keeps a failing migration out of the
 * log, where a fixed program would replay it with a different outcome.
 */

import { backoffAfter } from '../../base/backoff.ts';
import { QuorateError } from '../../base/errors.ts';
import type { Engine } from '../../engine/engine.ts';
import { encodeEntry, type TypedEntry } from '../../machine/command-wire.ts';
import { nextTarget } from '../../machine/migration.ts';
import type { TypedMachine } from '../../machine/typed-machine.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Status } from '../../raft/status.ts';
import type { ProposeOptions } from './group.ts';

/** What this needs of the member. */
export interface RaisingHost {
  readonly id: number;
  readonly engine: Pick<Engine, 'replica' | 'has'> & { readonly holdsRequests?: boolean };
  readonly logger: Logger;
  after(delayMs: number, callback: () => void): Cancel;
}

/** The subset of a group that this file uses. */
export interface RaisedGroup {
  readonly id: number;
  readonly name: string;
  readonly machine: Pick<
    TypedMachine,
    'definition' | 'activeVersion' | 'announced' | 'state' | 'tryVersion' | 'outdatedUpTo'
  >;
  readonly leadership: { readonly isLeader: boolean };
  status(): Pick<Status, 'configuration'>;
  propose(command: Uint8Array, options?: ProposeOptions): Promise<unknown>;
}

type Activation = TypedEntry & { readonly type: 'activate' };

const backoff = { firstMs: 1000, maxMs: 300_000 };

export class VersionRaising {
  readonly #group: RaisedGroup;
  readonly #host: RaisingHost;
  /** The kinds of version entry that are being proposed or waiting for a retry. */
  readonly #busy = new Map<TypedEntry['type'], Cancel | undefined>();
  #failures = 0;
  #ended = false;
  #wondering: Cancel | undefined;
  #outdatedUpTo = 0;

  constructor(group: RaisedGroup, host: RaisingHost) {
    this.#group = group;
    this.#host = host;
  }

  /** Re-evaluates after a change of members, leader, announced versions or active version. */
  update(): void {
    const { machine, id, leadership } = this.#group;
    const { engine, id: member } = this.#host;
    // The engine drops a deleted group's replica before the group is notified.
    if (this.#ended || engine.replica(id) === undefined) return;
    // An announcement would count as the application's first request.
    if (engine.holdsRequests === true) return;
    const { version } = machine.definition;
    const { activeVersion: active } = machine;
    // Without an announcement, a member counts as supporting the active version, or its own if none
    // is.
    const announced = machine.announced(member) ?? (active === 0 ? version : active);
    if (announced !== version) {
      this.#propose({ type: 'announce', member, version }, { timeoutMs: Number.MAX_SAFE_INTEGER });
    }
    this.#logSettled();
    if (active === 0) return;
    const common = this.#versionOfAll();
    if (common <= active) return;
    const target = nextTarget(machine.definition, active, common);
    const entry = {
      type: 'activate',
      version: target.version,
      keepsPlain: target.keepsPlain,
    } as const;
    if (leadership.isLeader) this.#propose(entry);
    else this.#wonder(entry);
  }

  /** Dry-runs the migration on a follower, so that local callers learn why activation is stuck. */
  #wonder(entry: Activation): void {
    const { machine, id } = this.#group;
    if (this.#wondering !== undefined) return;
    this.#wondering = this.#host.after(backoff.firstMs, () => {
      try {
        const isComplete = this.#host.engine.replica(id)?.isInstalling === false;
        if (isComplete && machine.activeVersion < entry.version) this.#try(entry);
      } catch (error) {
        // The member is closing, or its store has failed and the next command will stop it.
        if (!(error instanceof QuorateError)) throw error;
      }
    });
  }

  /**
   * Logs that earlier machine versions are no longer needed, once the upgrade entry is compacted.
   */
  #logSettled(): void {
    const { machine, name: group } = this.#group;
    const { activeVersion: version, outdatedUpTo } = machine;
    if (this.#outdatedUpTo > 0 && outdatedUpTo === 0) {
      const text = `version ${version} of the machine is active, and this member no longer needs earlier versions`;
      this.#host.logger.info({ group, version }, text);
    }
    this.#outdatedUpTo = outdatedUpTo;
  }

  end(): void {
    this.#ended = true;
    for (const cancel of this.#busy.values()) cancel?.();
    this.#wondering?.();
  }

  #propose(entry: TypedEntry & { readonly version: number }, options?: ProposeOptions): void {
    const { type, version } = entry;
    if (this.#busy.has(type)) return;
    this.#busy.set(type, undefined);
    const again = (): void => {
      this.#busy.delete(type);
      try {
        this.update();
      } catch (error) {
        if (!isClosing(error)) throw error;
      }
    };
    const failed = (err: unknown): void => {
      if (this.#ended) return;
      const againMs = backoffAfter(++this.#failures, backoff);
      const fields = { err, group: this.#group.name, version, againMs };
      if (!isClosing(err)) {
        this.#host.logger.warn(fields, `${failures[type]}; retrying`);
      }
      this.#busy.set(type, this.#host.after(againMs, again));
    };
    this.#attempt(entry, options).then(() => {
      this.#failures = 0;
      again();
    }, failed);
  }

  async #attempt(entry: TypedEntry, options: ProposeOptions | undefined): Promise<void> {
    if (entry.type === 'activate') {
      // Defer, because this may be called in the middle of applying the entry that changed the
      // versions.
      await undefined;
      const failure = this.#try(entry);
      if (failure !== undefined) throw failure;
    }
    await this.#group.propose(encodeEntry(entry), options);
  }

  #try(entry: Activation): Error | undefined {
    return this.#group.machine.tryVersion(entry, this.#host.engine.has('strict-groups'));
  }

  /** The latest version that this member defines and every member has announced support for. */
  #versionOfAll(): number {
    const { definition } = this.#group.machine;
    const { configuration } = this.#group.status();
    const members = [
      ...configuration.voters,
      ...configuration.votersOutgoing,
      ...configuration.learners,
      ...configuration.learnersNext,
    ];
    const common = Math.min(...members.map((id) => this.#group.machine.announced(id) ?? 0));
    return definition.chain.find(({ version }) => version <= common)?.version ?? 0;
  }
}

/**
 * Whether the error says that a member has closed. If it is this member, the group is notified
 * shortly.
 */
function isClosing(error: unknown): boolean {
  return error instanceof QuorateError && error.code === 'closing';
}

const failures = {
  command: '',
  announce: 'could not announce which machine version this member supports',
  activate: 'could not activate the next machine version',
} as const;
