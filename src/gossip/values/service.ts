/**
 * Connects a {@link ValuesReplica} to an agent's timers, peers and network. Until a value or map is
 * opened, the agent neither participates nor advertises support.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Random } from '../../ports/random.ts';
import { type Outgoing, type ReplicaCounts, ValuesReplica } from './replica.ts';
import { SharedValues } from './shared.ts';
import type { StoreLimits } from './value-table.ts';

/** The options and dependencies of a {@link ValuesService}. */
export interface ServiceOptions extends StoreLimits {
  readonly name: string;
  readonly clock: Clock;
  readonly random: Random;
  readonly valueBytesMax: number;
  readonly driftMaxMs: number;
  readonly packetBytesMax: number;
  readonly fanout: number;
  readonly retransmitMult: number;
  readonly gossipIntervalMs: number;
  readonly compareIntervalMs: number;
  /** Returns the other live members that share values. */
  readonly peers: () => readonly string[];
  readonly send: (outgoing: Outgoing) => void;
  /** Called when the first value or map is opened, to advertise that this member shares values. */
  readonly awake: () => void;
  readonly warn: (message: string, fields: Readonly<Record<string, unknown>>) => void;
}

/** How long a pull waits for one member before it tries another. */
const pullTimeoutMs = 1_000;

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
  /** Callbacks waiting for an anti-entropy round with a member to finish. */
  readonly #pulls = new Set<(peer: string) => void>();
  #warned: ReplicaCounts = { malformed: 0, fromTheFuture: 0, overLimit: 0 };

  constructor(options: ServiceOptions) {
    this.#options = options;
  }

  /** Values and maps by name. The first access starts the service. Throws `gossip-stopped`. */
  get shared(): SharedValues {
    if (this.#closed) throw new QuorateError('gossip-stopped', 'the agent is closed');
    if (this.#shared === undefined) {
      const replica = this.#wake();
      this.#shared = new SharedValues(() => replica, this.#options.valueBytesMax);
    }
    return this.#shared;
  }

  /** Processes a message from another member. */
  receive(bytes: Uint8Array): void {
    if (this.#closed || this.#replica === undefined) return;
    this.#send(this.#replica.receive(bytes));
    this.#spread();
    this.#warn(this.#replica.counts);
  }

  /** Called when a member that shares values joins. It may or may not have entries yet. */
  peerJoined(name: string): void {
    if (this.#closed || this.#replica === undefined) return;
    const peers = this.#options.peers().length;
    if (this.#options.random.below(Math.max(1, peers)) >= greetersMax) return;
    this.#send(this.#replica.compare(name));
  }

  /** See {@link Gossip.pullValues}. */
  async pull(signal: AbortSignal | undefined): Promise<string | undefined> {
    void this.shared;
    for (;;) {
      signal?.throwIfAborted();
      if (this.#closed) throw new QuorateError('gossip-stopped', 'the agent is closed');
      const peers = this.#options.peers();
      const peer = peers[this.#options.random.below(Math.max(1, peers.length))];
      if (peer === undefined) return undefined;
      if (await this.#compareWith(peer, signal)) return peer;
    }
  }

  /** Stops the service and ends all change iterators. */
  close(): void {
    this.#closed = true;
    this.#gossipTimer?.();
    this.#compareTimer?.();
    this.#reapTimer?.();
    this.#shared?.close();
    for (const settle of [...this.#pulls]) settle('');
  }

  #wake(): ValuesReplica {
    const replica = new ValuesReplica({
      ...this.#options,
      wallMs: () => this.#options.clock.wallMs(),
      onChange: (entry) => {
        this.#shared?.publish(entry);
        this.#spread();
      },
      onCompared: (peer) => {
        for (const settle of [...this.#pulls]) settle(peer);
      },
    });
    this.#replica = replica;
    this.#scheduleCompare(replica);
    this.#scheduleReap(replica);
    this.#options.awake();
    return replica;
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

  #compareWith(peer: string, signal: AbortSignal | undefined): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const settle = (from: string): void => {
        if (from !== peer && from !== '') return;
        end();
        resolve(from === peer);
      };
      const abort = (): void => {
        end();
        reject(signal?.reason);
      };
      const timer = this.#options.clock.after(pullTimeoutMs, () => {
        end();
        resolve(false);
      });
      const end = (): void => {
        timer();
        this.#pulls.delete(settle);
        signal?.removeEventListener('abort', abort);
      };
      this.#pulls.add(settle);
      signal?.addEventListener('abort', abort, { once: true });
      this.#send(this.#replica?.compare(peer) ?? []);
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
