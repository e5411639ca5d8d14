/**
 * Connects a {@link ValuesReplica} to an agent's timers, peers and network. Until a value or map is
 * opened, the agent neither participates nor advertises support.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { EntryKey } from './entry.ts';
import { type Outgoing, type Rejection, type ReplicaCounts, ValuesReplica } from './replica.ts';
import { SharedValues } from './shared.ts';
import { type TransferOptions, Transfers, watchJoins } from './transfers.ts';
import type { StoreLimits } from './value-table.ts';

/** The options and dependencies of a {@link ValuesService}. */
export interface ServiceOptions extends StoreLimits, TransferOptions {
  readonly name: string;
  readonly valueBytesMax: number;
  readonly driftMaxMs: number;
  readonly packetBytesMax: number;
  readonly retransmitMult: number;
  readonly compareIntervalMs: number;
  readonly warn: (message: string, fields: Readonly<Record<string, unknown>>) => void;
  /** Called when the first value or map is opened, to advertise that this member shares values. */
  readonly awake: () => void;
}

/** How many keys a warning lists. */
const loggedKeysMax = 50;

const rejections: Readonly<Record<Rejection, string>> = {
  full: 'a member has no space for shared values written here. Raise the limits in `values` on all members',
  ahead:
    'a member rejects shared values written here as too far ahead of its clock. Correct the clocks',
  behind:
    'shared values written here lose to ones that were too far ahead of the local clock. Correct the clocks, and write them again',
  redated:
    'shared values were rejected because the clock was ahead when they were written. They are sent again with the corrected time',
};

const reapIntervalMs = 60_000;

/** Roughly how many members start anti-entropy with a member that has just joined. */
const greetersMax = 3;

/** Drives the replication of shared values. */
export class ValuesService {
  readonly #options: ServiceOptions;
  #shared: SharedValues | undefined;
  #replica: ValuesReplica | undefined;
  #gossipTimer: Cancel | undefined;
  #compareTimer: Cancel | undefined;
  #reapTimer: Cancel | undefined;
  #closed = false;
  #transfers: Transfers | undefined;
  #lateWrites = 0;
  #warned: ReplicaCounts = { malformed: 0, fromTheFuture: 0, overLimit: 0 };

  constructor(options: ServiceOptions) {
    this.#options = options;
  }

  /** Whether a value or map has been opened. */
  get isAwake(): boolean {
    return this.#replica !== undefined;
  }

  /** Values and maps by name. The first access starts the service. Throws `gossip-stopped`. */
  get shared(): SharedValues {
    if (this.#closed) throw new QuorateError('gossip-stopped', 'the agent is closed');
    this.#shared ??= this.#wake();
    return this.#shared;
  }

  /** Processes a message from another member. */
  receive(bytes: Uint8Array): void {
    if (this.#closed || this.#replica === undefined) return;
    this.#send(this.#replica.receive(bytes));
    this.#spread();
    this.#warn(this.#replica.counts);
  }

  /** Called when a member that shares values joins or changes its tags. */
  peerChanged(name: string): void {
    if (this.#closed || this.#replica === undefined) return;
    const peers = this.#options.peers().length;
    if (this.#options.random.below(Math.max(1, peers)) >= greetersMax) return;
    this.#send(this.#replica.compare(name));
  }

  /** See {@link Gossip.pullValues}. */
  pull(signal: AbortSignal | undefined): Promise<string | undefined> {
    void this.shared;
    return this.#transfers!.pull(signal);
  }

  /** Passes this member's entries on before it leaves, and warns about those that it could not. */
  async handOver(): Promise<void> {
    const left = (await this.#transfers?.handOver()) ?? [];
    if (left.length === 0) return;
    this.#warnAbout('leaving with shared values that no remaining member has confirmed', left);
  }

  /** Stops the service and ends all change iterators. */
  close(): void {
    this.#closed = true;
    this.#gossipTimer?.();
    this.#compareTimer?.();
    this.#reapTimer?.();
    this.#shared?.close();
    this.#transfers?.close();
  }

  #wake(): SharedValues {
    // This throws if the tag does not fit, so it comes first.
    this.#options.awake();
    const replica = new ValuesReplica({
      ...this.#options,
      isJoining: watchJoins(this.#options),
      onChange: (entry) => {
        this.#shared?.publish(entry);
        this.#spread();
      },
      onCompared: (comparison) => this.#transfers?.compared(comparison),
      onRejected: (rejection, peer, entries) =>
        this.#warnAbout(rejections[rejection], entries, { peer }),
    });
    this.#replica = replica;
    this.#transfers = new Transfers(replica, this.#options);
    this.#scheduleCompare(replica);
    this.#scheduleReap(replica);
    const write = (key: EntryKey, value: Uint8Array | undefined): void => {
      replica.write(key, value);
      if (replica.standing === 'leaving') this.#warnAboutLateWrite(key);
    };
    return new SharedValues({ table: replica.table, write }, this.#options.valueBytesMax);
  }

  /** After the first ones, it warns only when the count doubles, to avoid flooding the log. */
  #warnAboutLateWrite(key: EntryKey): void {
    const count = ++this.#lateWrites;
    const hasDoubled = Number.isInteger(Math.log2(count));
    if (count > loggedKeysMax && !hasDoubled) return;
    const message = 'a shared value was written after leave(), so other members may never get it';
    this.#warnAbout(message, [key], { count });
  }

  #warnAbout(message: string, entries: readonly EntryKey[], fields: object = {}): void {
    const keys = entries.slice(0, loggedKeysMax).map(({ collection, key }) => {
      const name = collection.slice('m:'.length);
      return key === '' ? name : `${name}/${key}`;
    });
    this.#options.warn(message, { count: entries.length, keys, ...fields });
  }

  /** Gossips recent entries at every interval until none remain. */
  #spread(): void {
    const replica = this.#replica;
    if (this.#closed || this.#gossipTimer !== undefined || !replica?.spreading) return;
    this.#gossipTimer = this.#options.clock.after(this.#options.gossipIntervalMs, () => {
      this.#gossipTimer = undefined;
      this.#send(replica.gossip());
      this.#spread();
    });
  }

  #scheduleCompare(replica: ValuesReplica): void {
    const { clock, random, compareIntervalMs } = this.#options;
    // Add jitter, so that members started together do not run in lockstep.
    this.#compareTimer = clock.after(compareIntervalMs * (0.5 + random.fraction()), () => {
      this.#send(replica.compare());
      this.#scheduleCompare(replica);
    });
  }

  #scheduleReap(replica: ValuesReplica): void {
    this.#reapTimer = this.#options.clock.after(reapIntervalMs, () => {
      replica.reap();
      this.#scheduleReap(replica);
    });
  }

  #send(messages: readonly Outgoing[]): void {
    for (const outgoing of messages) this.#options.send(outgoing);
  }

  /** Warns about rejected entries only when their count doubles, to avoid flooding the log. */
  #warn(counts: ReplicaCounts): void {
    const meanings = {
      malformed: 'could not decode shared value messages',
      fromTheFuture: 'rejected shared values whose timestamps are too far ahead of the local clock',
      overLimit: 'rejected shared values because the entry or byte limit is reached',
    } as const;
    for (const kind of ['malformed', 'fromTheFuture', 'overLimit'] as const) {
      if (counts[kind] === 0 || counts[kind] < this.#warned[kind] * 2) continue;
      this.#warned = { ...this.#warned, [kind]: counts[kind] };
      this.#options.warn(meanings[kind], { count: counts[kind] });
    }
  }
}
