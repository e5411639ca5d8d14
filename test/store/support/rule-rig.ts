/**
 * A state machine that runs one store operation ("rule") per log entry, synchronously, at times
 * that the test chooses.
 */
import { expect } from 'vitest';
import type { ErrorCode } from '../../../src/base/errors.ts';
import { type Feature, featuresOf, type Release } from '../../../src/base/features.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import { openSession } from '../../../src/primitives/lock.ts';
import {
  decodeMessage,
  encodeMessage,
  errorOf,
  isWireError,
  messageKinds,
  type Response,
  type WireCall,
  type WireResult,
} from '../../../src/primitives/native/protocol.ts';
import type { StoreCommand } from '../../../src/primitives/native/store-machine.ts';
import { getItem } from '../../../src/primitives/queue/inspect.ts';
import type { ClaimRequest } from '../../../src/primitives/queue/lifecycle.ts';
import type { Push } from '../../../src/primitives/queue/push.ts';
import { pushItem } from '../../../src/primitives/queue/push-item.ts';
import { claimItems } from '../../../src/primitives/queue/work.ts';
import { scanRows } from '../../../src/primitives/records/record-table.ts';
import type { Rule } from '../../../src/primitives/view.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';

export const dayMs = 86_400_000;
export const policy = { attempts: 3, retryMs: 1_000, visibilityMs: 30_000 };
export const body = Uint8Array.of(49);
export const noRetention = { count: 0, ageMs: 0, bytes: 0 };

export class RuleRig {
  readonly storage = new LayeredStore(new MemoryOrderedStore(() => {}));
  readonly machine = new KvMachine(this.storage);
  readonly features: Set<Feature>;
  /** The channels that the latest entry notified. */
  notified: string[] = [];
  /** The binary attachments of the latest call. */
  blobs: readonly Uint8Array[] = [];
  nowMs = 100 * dayMs;
  space = 0;
  keepsCaches = false;
  #sequence = 0;

  /** Opens the sessions `a` to `d`. */
  constructor(...inactive: Release[]) {
    this.features = new Set(featuresOf((release) => !inactive.includes(release)));
    this.machine.store.onApplied = (notified) => {
      this.notified = [...notified];
    };
    this.#apply('finalize');
    for (const lease of 'abcd') this.run(openSession, { lease, ttlSeconds: 2 });
  }

  /** Applies one entry. It has fewer results than calls if its budget ran out. */
  batch(calls: readonly WireCall[], blobs: readonly Uint8Array[] = []): readonly WireResult[] {
    const header = { client: 'c', sequence: ++this.#sequence, sinceMs: this.nowMs, calls };
    const request = encodeMessage(messageKinds.commands, JSON.stringify(header), blobs);
    const response = this.machine.store.respond(this.#apply('commands', request), this.nowMs);
    const decoded = decodeMessage<Response>(response);
    this.blobs = decoded.blobs;
    return decoded.header.results!;
  }

  /** Returns the result as a client would get it, or throws the rejection. */
  run<Args, Result, Reply>(
    rule: Rule<Args, Result, Reply>,
    args: NoInfer<Args>,
    ...blobs: Uint8Array[]
  ): Reply {
    const calls: WireCall[] = [[rule.name, JSON.parse(JSON.stringify(args)), blobs.length]];
    const [result] = rule.query ? this.#query(calls) : this.batch(calls, blobs);
    if (isWireError(result!)) throw errorOf(result);
    return JSON.parse(JSON.stringify(result![0]));
  }

  /** Advances time, and logs a tick for each timer on the way. */
  pass(durationMs: number): void {
    const untilMs = this.nowMs + durationMs;
    const { store } = this.machine;
    for (let left = 10_000; (store.nextTimerMs ?? Infinity) <= untilMs; left--) {
      if (left === 0) throw new Error('the timers never end');
      this.nowMs = Math.max(this.nowMs, store.nextTimerMs!);
      this.#apply('tick');
    }
    this.nowMs = untilMs;
    this.#apply('tick');
  }

  /** Stops the whole cluster for this long. */
  stop(durationMs: number): void {
    this.nowMs += durationMs;
    this.#apply('resume');
    this.pass(0);
  }

  /**
   * Simulates a session's crash, which returns its claimed items to their queues. It can claim
   * again.
   */
  crash(lease = 'a'): void {
    this.machine.store.leaseEnded(BigInt(`0x${lease}`), this.features);
  }

  push(id: string, more: Partial<Push> = {}, payload = body): void {
    this.run(pushItem, { queue: 'q', id, chosen: true, ...more }, payload);
  }

  claim(more: Partial<ClaimRequest> = {}) {
    const request = { queue: 'q', lease: 'a', by: 'host', max: 1, policy, isolation: 2 };
    return this.run(claimItems, { ...request, ...more });
  }

  /** Claims the next item, and returns the arguments that name its claim. */
  hold(more: Partial<ClaimRequest> = {}) {
    const { id, token } = this.claim(more).grants[0]!;
    return { queue: more.queue ?? 'q', claim: { id, token } };
  }

  item(id: string, queue = 'q') {
    return this.run(getItem, { queue, id });
  }

  records(prefix: string): string[] {
    const rows = scanRows(this.machine.recordSnapshot(), prefix, `${prefix}\xff`, false);
    return Array.from(rows, ([key]) => key);
  }

  #query(calls: readonly WireCall[]): readonly WireResult[] {
    const { results, blobs } = this.machine.store.query(calls, undefined, this.nowMs);
    this.blobs = blobs;
    return results;
  }

  #apply(action: StoreCommand['action'], batch: Uint8Array = new Uint8Array()) {
    const command = { type: 'store', action, nowMs: this.nowMs, space: this.space, batch } as const;
    const { store } = this.machine;
    const applied = store.apply(command, undefined, this.features);
    if (this.keepsCaches) return applied;
    // As after a restart: a change is lost unless its operation has marked the record as modified.
    store.records.save();
    store.reset();
    return applied;
  }
}

/** Expects an error with this code, whose message contains `text`. */
export function throws(call: () => unknown, code: ErrorCode, text = ''): void {
  expect(call).toThrow(expect.objectContaining({ code, message: expect.stringContaining(text) }));
}
