/**
 * Linearizable reads of one group. Reads in the same turn share one read index, and run against
 * local state once it is applied.
 */
import { renewed } from '../../base/churn-map.ts';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import type { Ticket } from '../ids.ts';
import { type Answer, unknownObstacle } from './proposals.ts';

interface Waiting {
  readonly ticket: Ticket;
  readonly deadlineMs: number;
}

interface Batch {
  readonly waiting: Waiting[];
  /** The read index, set once the leader has responded. */
  index: number | undefined;
}

export class Reads {
  readonly #answer: Answer;
  readonly #limit: number;
  #queue: Waiting[] = [];
  /** The number of pending reads. */
  size = 0;
  #nextBatch = 1;
  #batches = new Map<number, Batch>();

  constructor(limit: number, answer: Answer) {
    this.#answer = answer;
    this.#limit = limit;
  }

  get hasQueued(): boolean {
    return this.#queue.length > 0;
  }

  add(ticket: Ticket, deadlineMs: number): void {
    if (this.size >= this.#limit) {
      return this.#fail(ticket, 'over-quota', `too many pending reads (${this.size})`);
    }
    this.size++;
    this.#queue.push({ ticket, deadlineMs });
  }

  /** Waits until `index` is applied locally, without contacting the leader. */
  waitFor(
    ticket: Ticket,
    deadlineMs: number,
    { index, applied }: { index: number; applied: number },
  ) {
    if (this.size >= this.#limit) {
      return this.#fail(ticket, 'over-quota', `too many pending reads (${this.size})`);
    }
    this.size++;
    this.#batches.set(this.#nextBatch++, { waiting: [{ ticket, deadlineMs }], index });
    this.advance(applied);
  }

  /** Batches the queued reads. Returns the batch id for the read index request. */
  startBatch(): number {
    const batch = this.#nextBatch++;
    this.#batches.set(batch, { waiting: this.#queue, index: undefined });
    this.#queue = [];
    return batch;
  }

  /** Requeues a batch for the next leader, because this one is gone or unreachable. */
  again(batch: number): void {
    const found = this.#batches.get(batch);
    if (found === undefined) return;
    this.#batches.delete(batch);
    this.#queue = found.waiting.concat(this.#queue);
  }

  /** Records the read index that the leader returned for a batch. */
  confirmed(batch: number, index: number, applied: number): void {
    const found = this.#batches.get(batch);
    if (found === undefined) return;
    found.index = index;
    this.advance(applied);
  }

  /** Resolves the reads whose index has been applied. */
  advance(applied: number): void {
    for (const [batch, { index, waiting }] of this.#batches) {
      if (index === undefined || index > applied) continue;
      this.#batches.delete(batch);
      this.size -= waiting.length;
      for (const { ticket } of waiting) this.#answer(ticket, { ok: true, value: applied });
    }
    this.#batches = renewed(this.#batches);
  }

  /**
   * Fails the reads that are past their deadline. Reads have no effect, so they are safe to retry.
   * @param obstacle returns the cause of the delay, as an error message suffix
   */
  expire(nowMs: number, obstacle: () => string = unknownObstacle): void {
    if (this.size === 0 && this.#batches.size === 0) return;
    this.#queue = this.#inTime(this.#queue, nowMs, obstacle);
    for (const [number, batch] of this.#batches) {
      const kept = this.#inTime(batch.waiting, nowMs, obstacle);
      batch.waiting.splice(0, batch.waiting.length, ...kept);
      if (kept.length === 0) this.#batches.delete(number);
    }
  }

  /** Forgets a read without responding to it. */
  cancel(ticket: Ticket): void {
    const drop = (waiting: Waiting[]) => {
      const at = waiting.findIndex((read) => read.ticket === ticket);
      if (at === -1) return;
      waiting.splice(at, 1);
      this.size--;
    };
    drop(this.#queue);
    for (const { waiting } of this.#batches.values()) drop(waiting);
  }

  failAll(code: ErrorCode, message: string): void {
    for (const { ticket } of this.#queue) this.#fail(ticket, code, message);
    for (const { waiting } of this.#batches.values()) {
      for (const { ticket } of waiting) this.#fail(ticket, code, message);
    }
    this.#queue = [];
    this.#batches.clear();
    this.size = 0;
  }

  #inTime(reads: Waiting[], nowMs: number, obstacle: () => string): Waiting[] {
    if (reads.every(({ deadlineMs }) => deadlineMs > nowMs)) return reads;
    const text = `the read was not confirmed before its deadline${obstacle()}`;
    return reads.filter(({ ticket, deadlineMs }) => {
      if (deadlineMs > nowMs) return true;
      this.size--;
      this.#fail(ticket, 'timeout', text);
      return false;
    });
  }

  #fail(ticket: Ticket, code: ErrorCode, message: string): void {
    this.#answer(ticket, { ok: false, error: new QuorateError(code, message) });
  }
}
