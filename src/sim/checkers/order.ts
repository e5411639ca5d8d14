/**
 * Checks linearizability without a model. The log index orders commands identically on all
 * replicas, as other checkers verify, so only real-time order remains. A command issued after
 * another completed must be later in the log, and a read must see everything that completed before
 * it started.
 */
import type { Findings } from './findings.ts';

/** A pending request. */
export interface PendingRequest {
  readonly who: string;
  readonly kind: 'propose' | 'read';
  readonly group: number;
  readonly atMs: number;
  /** The highest index acknowledged to any client when the request started. */
  readonly floor: number;
}

/** Operation counts by outcome. */
export interface OrderCounts {
  done: number;
  failed: number;
  unknown: number;
}

export class OrderChecker {
  readonly #findings: Findings;
  /** The highest acknowledged index of each group, and its request. */
  readonly #highestAcknowledged = new Map<
    number,
    { index: number; request: PendingRequest; atMs: number }
  >();
  readonly counts: OrderCounts = { done: 0, failed: 0, unknown: 0 };
  /** How many responses could be mapped to a log index. */
  placed = 0;

  constructor(findings: Findings) {
    this.#findings = findings;
  }

  begin(who: string, kind: PendingRequest['kind'], group: number, atMs: number): PendingRequest {
    return { who, kind, group, atMs, floor: this.#highestAcknowledged.get(group)?.index ?? 0 };
  }

  /** Records a response: a command applied at `index`, or a read of the state at `index`. */
  complete(request: PendingRequest, index: number, nowMs: number): void {
    const { kind, group, floor } = request;
    this.placed++;
    const before = this.#highestAcknowledged.get(group);
    const isOrdered = kind === 'propose' ? index > floor : index >= floor;
    if (!isOrdered) {
      const text = describeRequest(request, nowMs);
      const earlier =
        before === undefined ? 'an unknown client' : describeRequest(before.request, before.atMs);
      const message = `stale: ${text} saw entry ${index}, but entry ${floor} was acknowledged before it started (${earlier})`;
      this.#findings.report('not-linearizable', message);
    }
    if (index > (before?.index ?? 0))
      this.#highestAcknowledged.set(group, { index, request, atMs: nowMs });
  }
}

function describeRequest({ kind, who, atMs }: PendingRequest, completedMs: number): string {
  return `${kind} by ${who}, started at ${atMs.toFixed(1)} ms, completed at ${completedMs.toFixed(1)} ms`;
}
