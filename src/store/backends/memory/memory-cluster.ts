/**
 * The cluster behind `memoryStore`: the state machine that members replicate, without the
 * replication.
 */

import { allFeatures, type Features, hasRelease } from '../../../base/features.ts';
import { SeededRandom } from '../../../base/seeded-random.ts';
import { ChannelHub } from '../../../kv/channels/hub.ts';
import { type Command, encodeCommand } from '../../../kv/command.ts';
import { KvMachine, type KvMachineOptions } from '../../../kv/machine.ts';
import { raiseRevision } from '../../../kv/raise-revision.ts';
import { StoreService } from '../../../kv/store/store-service.ts';
import { WatchHub } from '../../../kv/watch/watch-hub.ts';
import { raisesByCount } from '../../../member/backup/restore-bumps.ts';
import type { LeaseRevokeResponse } from '../../../mvcc/request.ts';
import type { Cancel } from '../../../ports/callbacks.ts';
import { type Logger, silentLogger } from '../../../ports/logger.ts';
import { spaceLevels } from '../../../primitives/native/machine-view.ts';
import { embeddedRequestBytesMax } from '../../../primitives/native/protocol.ts';
import { quotaBytesDefault } from '../../../primitives/queue/kept-ids.ts';
import { LayeredStore } from '../../../storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../storage/memory-ordered-store.ts';
import { StateRestore } from '../../../storage/state-stream.ts';
import type { Lease } from '../backend.ts';
import type { ManualClock } from './manual-clock.ts';

export class MemoryCluster {
  readonly clock: ManualClock;
  readonly logger: Logger;
  /** A restore replaces these four. */
  machine!: KvMachine;
  hub!: WatchHub;
  channels!: ChannelHub;
  service!: StoreService;
  /** Tests remove features to run at a lower level. */
  features: Features = allFeatures;
  /** Only bounds the ids and outputs that queues keep. */
  quotaBytes = quotaBytesDefault;
  readonly #leases = new Map<bigint, Cancel>();
  readonly #options: KvMachineOptions;
  #lastLease = 0n;
  #index = 0;

  constructor(clock: ManualClock, logger: Logger = silentLogger, options: KvMachineOptions = {}) {
    this.clock = clock;
    this.logger = logger;
    this.#options = options;
    this.#serve(this.#emptyStorage());
  }

  /** Starts again from a snapshot of the machine, as a recovery does: with higher revisions, and no sessions. */
  restore(snapshot: Iterator<Uint8Array, void>): void {
    const storage = this.#emptyStorage();
    const restore = new StateRestore(storage);
    for (const chunk of Iterator.from(snapshot)) restore.chunk(chunk);
    restore.finish();
    raiseRevision(storage, raisesByCount(1).revision);
    const { nowMs } = this.service;
    this.service.close();
    this.channels.endAll();
    this.hub.close();
    this.#serve(storage);
    // A snapshot from before the first call would otherwise pass for the data of release 0.2.
    const action = this.machine.store.format === undefined ? 'finalize' : 'resume';
    this.apply({ type: 'store', action, nowMs, space: spaceLevels.free, batch: new Uint8Array() });
    for (const { id } of [...this.machine.model.leases()]) this.revoke(id);
    for (const cancel of this.#leases.values()) cancel();
    this.#leases.clear();
  }

  #emptyStorage(): LayeredStore {
    return new LayeredStore(new MemoryOrderedStore((callback) => this.clock.endOfTurn(callback)));
  }

  #serve(storage: LayeredStore): void {
    const { clock, logger } = this;
    const machine = new KvMachine(storage, this.#options);
    const { model } = machine;
    this.machine = machine;
    this.hub = new WatchHub({
      source: {
        get revision() {
          return model.revision;
        },
        get compactRevision() {
          return model.compactRevision;
        },
        isComplete: true,
        history: (request) => model.history(request),
        check: () => {},
      },
      clock,
      random: new SeededRandom(1),
      progressIntervalMs: 600_000,
    });
    machine.onApplied(({ command, revision, events }) => {
      if (events.length > 0) this.hub.applied(revision, events);
      else this.hub.reached(revision);
      if (command.type === 'lease-grant') this.renew(command.id);
    });
    this.channels = new ChannelHub({
      machine,
      clock,
      random: new SeededRandom(2),
      waitMsMax: Number.POSITIVE_INFINITY,
    });
    this.service = new StoreService({
      machine,
      clock,
      logger,
      requestBytesMax: embeddedRequestBytesMax,
      tickMs: { min: 0, max: Number.POSITIVE_INFINITY },
      isLeader: () => true,
      isTimeKnown: () => true,
      supports: (release) => hasRelease(this.features, release),
      isRuledOut: (release) => !hasRelease(this.features, release),
      advanced: () => {},
      quotaBytes: () => this.quotaBytes,
      space: () => spaceLevels.free,
      propose: async (command) => this.apply(command),
      readIndex: async () => {},
    });
  }

  apply<Value>(command: Command): Value {
    const outcome = this.machine.apply(encodeCommand(command, undefined), {
      index: ++this.#index,
      term: 1,
      timeMs: 0,
      features: this.features,
    });
    if (!outcome.ok) throw outcome.error;
    return outcome.value as Value;
  }

  grant(ttlSeconds: number): Lease {
    const id = ++this.#lastLease;
    this.apply({ type: 'lease-grant', id, ttlSeconds });
    return { id, ttlSeconds };
  }

  /** Returns the lease's TTL, or 0 if it is gone. */
  renew(id: bigint): number {
    const lease = this.machine.model.lease(id);
    if (lease === undefined) return 0;
    this.#leases.get(id)?.();
    this.#leases.set(
      id,
      this.clock.after(lease.ttlSeconds * 1000, () => this.revoke(id)),
    );
    return lease.ttlSeconds;
  }

  revoke(id: bigint): void {
    this.#leases.get(id)?.();
    this.#leases.delete(id);
    while (this.apply<LeaseRevokeResponse>({ type: 'lease-revoke', id }).remaining);
  }
}
