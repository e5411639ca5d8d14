/** Moves rows to their queues while it holds the outbox's lock. It ends at its first failure: see the README. */
import { CancelController } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { spansRestore } from '../../member/backup/restore-bumps.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { sleep } from '../../ports/sleep.ts';
import type { Held } from '../locks/lock.ts';
import type { Core } from '../runtime/core.ts';
import { Flushes } from '../runtime/flush.ts';
import { Holds } from './holds.ts';
import { Pass, type PassContext } from './pass.ts';
import { Receipts } from './receipts.ts';
import type { Table } from './table.ts';

export interface RelayInit {
  readonly core: Core;
  readonly name: string;
  /** The prefix of the receipts' keys. */
  readonly prefix: string;
  readonly table: Table;
  readonly pollMs: number;
}

/** How long a removed row is recognized if it comes back. */
const receiptKeptMs = 10_000;
/** Each flush costs a request to the bucket, and delays only the removal. */
const flushGapMs = 250;

export class Relay {
  /** For the metrics. */
  readonly stats = { blockedRows: 0, fullTenants: 0, readAtMs: 0 };
  readonly #init: RelayInit;
  readonly #context: PassContext;
  readonly #failed = new AbortController();
  /** Fires when the table should be read before the next poll. */
  #woken = new CancelController();
  #pushed = new CancelController();

  constructor(init: RelayInit, held: Held) {
    const { core, name, prefix, table } = init;
    this.#init = init;
    this.#context = {
      core,
      name,
      table,
      receipts: new Receipts(core, prefix, held),
      holds: new Holds(core, name),
      signal: AbortSignal.any([held.signal, this.#failed.signal]),
    };
  }

  /** Fires when it ends. */
  get signal(): AbortSignal {
    return this.#context.signal;
  }

  wake(): void {
    this.#woken.fire(undefined);
  }

  /** Rejects with the first failure, or when the lock's signal fires. */
  async run(): Promise<void> {
    try {
      const revision = await this.#context.receipts.load();
      await Promise.all([this.#keepReading(), this.#keepFlushing(revision)]);
    } finally {
      this.#failed.abort(new QuorateError('aborted', "the outbox's relay has ended"));
    }
  }

  async #keepReading(): Promise<never> {
    const { core, holds, signal } = this.#context;
    for (;;) {
      this.#woken = new CancelController();
      await this.#removeFlushed();
      await this.#sweep();
      const pollAtMs = core.clock.monotonicMs() + this.#init.pollMs;
      const leftMs = (): number => pollAtMs - core.clock.monotonicMs();
      for (let isDue = false; !isDue;) {
        await sleep(core.clock, Math.min(leftMs(), holds.checkEveryMs), [this.#woken, signal]);
        signal.throwIfAborted();
        isDue = (await holds.refresh(signal)) || this.#woken.aborted || leftMs() <= 0;
      }
    }
  }

  async #sweep(): Promise<void> {
    const { core, name, receipts, holds } = this.#context;
    const startedMs = core.clock.monotonicMs();
    const first = await new Pass(this.#context, 0).run();
    this.#pushed.fire(undefined);
    const second =
      first.nextHorizon > 0 && (await new Pass(this.#context, first.nextHorizon).run());
    this.#pushed.fire(undefined);
    // The first pass may have stopped before the table's end.
    if (second) this.wake();
    this.stats.blockedRows = Math.max(first.held.blockedRows, second ? second.held.blockedRows : 0);
    this.stats.fullTenants = [...holds.fullTenants.values()].filter(
      ({ room }) => room === 0,
    ).length;
    this.stats.readAtMs = core.clock.wallMs();

    const returned = [...first.returned, ...(second ? second.returned : [])];
    for (const id of returned) receipts.of(id)!.state = 'flushed';
    if (returned.length > 0) {
      const text = `the row ${returned[0]} came back after remove(), and is not pushed again: check that remove() deletes by id and commits, and that read() uses the primary database`;
      const task = { action: 'remove rows from an outbox', fields: { outbox: name } };
      core.client.report(task, new QuorateError('invalid-config', text));
    }
    // In whole seconds, so that a busy relay deletes many with one write.
    const removedBeforeMs = Math.floor((startedMs - receiptKeptMs) / 1_000) * 1_000;
    await receipts.delete(
      receipts
        .inState('removed')
        .filter((each) => each.removedMs < removedBeforeMs && first.covers(each)),
    );
  }

  async #removeFlushed(): Promise<void> {
    const { core, table, receipts, signal } = this.#context;
    const flushed = receipts.inState('flushed');
    const ids = flushed.flatMap(({ rows }) => rows.map(([id]) => id));
    await table.remove(ids, signal);
    const removedMs = core.clock.monotonicMs();
    for (const receipt of flushed) Object.assign(receipt, { state: 'removed', removedMs });
  }

  /** @param revision from before any of the receipts was read or written */
  async #keepFlushing(revision: number): Promise<never> {
    const { core, name, receipts, signal } = this.#context;
    const { client, clock } = core;
    const flushes = new Flushes(client, 'upload');
    const task = { action: 'flush the pushes of an outbox', fields: { outbox: name }, signal };
    for (;;) {
      signal.throwIfAborted();
      this.#pushed = new CancelController();
      const pushed = receipts.inState('pushed');
      if (pushed.length === 0) {
        await sleep(clock, Infinity, [this.#pushed, signal]);
        continue;
      }
      await client.supervise(task, () => flushes.upload({ signal }));
      const now = await client.range(rangeRequest(this.#init.prefix), { signal });
      if (spansRestore(revision, now.revision)) {
        const text = 'the store was recovered, so the rows whose pushes it lost are pushed again';
        throw new QuorateError('writes-lost', text);
      }
      for (const receipt of pushed) receipt.state = 'flushed';
      this.wake();
      await sleep(clock, flushGapMs, [signal]);
    }
  }
}
