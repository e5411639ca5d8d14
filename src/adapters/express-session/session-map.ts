/**
 * The stored sessions, with their revisions. A session's record outlasts its expiry, and a destroyed one's
 * does not. So a request that read a session in time can still save it, yet cannot undo a logout.
 */
import { withoutByteOrderMark } from '../../base/byte-order-mark.ts';
import { durationMsMax } from '../../base/check-number.ts';
import { ChurnMap } from '../../base/churn-map.ts';
import { QuorateError } from '../../base/errors.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { toBytes } from '../../primitives/byte-string.ts';
import { write } from '../../primitives/keys.ts';
import { hasCode, isTransient } from '../../store/backends/calls/failures.ts';
import { keyText } from '../../store/backends/key-layout.ts';
import type { Keyspace } from '../../store/keys/keyspace.ts';
import { writePastQuota } from '../../store/local/past-quota.ts';
import type { Core } from '../../store/runtime/core.ts';
import type { CallOptions } from '../../store/runtime/options.ts';
import type { Store } from '../../store/store.ts';
import { jsonText, text } from '../../store/values/formats.ts';
import { putOf } from '../../store/writes/put-options.ts';
import { type Kept, TtlMap } from '../ttl-map.ts';
import { mayBeLogout } from './logouts.ts';

/** A record as it was read or written. It holds text, because callers change their objects. */
export interface Seen {
  readonly key: string;
  readonly text: string;
  readonly revision: number;
  readonly endsMs: number;
  /** The last change of its data was not acknowledged before this cluster time. Only local sessions record it. */
  readonly settlesMs: number | undefined;
}

export interface Written extends Seen {
  /** The cluster time in the store's reply. */
  readonly repliedMs: number;
}

export interface Found<Value> {
  readonly value: Value;
  readonly seen: Seen;
}

interface WriteOptions {
  /** The revision that the record must still have. */
  readonly replaces?: number | undefined;
  readonly settlesMs?: number | undefined;
}

interface TouchOptions {
  /** What the request read, which may have expired since. */
  readonly seen?: Seen | undefined;
  /** Writes the change whatever the TTL. */
  readonly isForced?: boolean | undefined;
}

const encoder = new TextEncoder();

/** An extension is skipped while this fraction of the requested TTL remains, to save a write. */
const enoughLeft = 0.95;
/** Expiry times this close count as equal, because concurrent requests derive them from one TTL. */
const jitterMs = 100;
/** An expired record stays for another lifetime, within these limits. */
const graceMs = { min: 300_000, max: 3_600_000 };

export class SessionMap<Value> extends TtlMap<Value> {
  readonly #core: Core;
  readonly #texts: Keyspace<string>;
  readonly #prefix: string;
  readonly #call: CallOptions;
  /** The last call of `inTurn` for each session that has one in flight. */
  readonly #turns = new ChurnMap<string, Promise<unknown>>();

  constructor(store: Store, prefix: string, call: CallOptions) {
    super(store, prefix, call);
    this.#core = store.core;
    this.#texts = store.keyspace(prefix, text);
    this.#prefix = prefix;
    this.#call = call;
  }

  /** Undefined if the session is absent or has expired. */
  async read(key: string): Promise<Found<Value> | undefined> {
    const found = await this.readEvenIfExpired(key);
    return found && this.leftMs(found.seen) > 0 ? found : undefined;
  }

  async readEvenIfExpired(key: string): Promise<Found<Value> | undefined> {
    const entry = await this.#texts.entry(key, this.#call);
    return entry && this.parse(key, entry.value, entry.revision);
  }

  /** The record that this one replaced. Undefined if there was none, or the store no longer has it. */
  async readPrevious({ key, revision }: Seen): Promise<Found<Value> | undefined> {
    const request = rangeRequest(toBytes(this.#wireKey(key)), { revision: revision - 1 });
    try {
      const [kv] = (await this.#core.client.range(request, this.#call)).kvs;
      return kv && this.parse(key, keyText(kv.value), kv.modRevision);
    } catch (error) {
      if (hasCode(error, 'compacted')) return undefined;
      throw error;
    }
  }

  /** @throws QuorateError `invalid-input` */
  parse(key: string, stored: string, revision: number): Found<Value> | undefined {
    const text = withoutByteOrderMark(stored);
    let kept: (Kept<Value> & Pick<Seen, 'settlesMs'>) | null;
    try {
      kept = JSON.parse(text);
    } catch {
      // The key is a credential, and the parser's message quotes the data.
      const message = `the session that revision ${revision} stored under "${this.#prefix}" is invalid JSON: delete it`;
      throw new QuorateError('invalid-input', message, { details: { revision } });
    }
    if (!kept) return undefined;
    const { value, endsMs = Number.POSITIVE_INFINITY, settlesMs } = kept;
    return { value, seen: { key, text, revision, endsMs, settlesMs } };
  }

  /** Undefined if a condition did not hold, or a TTL that has run out deleted the session. */
  async write(
    key: string,
    value: Value,
    ttlMs: number,
    { replaces, settlesMs }: WriteOptions = {},
  ): Promise<Written | undefined> {
    if (ttlMs <= 0) return void (await this.#texts.delete(key, this.#call));
    const { executor, clock } = this.#core;
    const endsMs = Math.trunc(clock.wallMs()) + ttlMs;
    const text = jsonText({ value, endsMs, settlesMs });
    const bytes = encoder.encode(text);
    const at = this.#wireKey(key);
    const keepMs = ttlMs + Math.min(Math.max(ttlMs, graceMs.min), graceMs.max);
    const args = {
      changes: putOf(at, { keepMs: Math.min(keepMs, durationMsMax) }),
      ...(replaces !== undefined && { unchanged: [{ key: at, revision: replaces }] }),
    };
    const {
      value: isWritten,
      revision,
      nowMs: repliedMs,
    } = await this.#core
      .startCall('value', () => executor.run(write, args, this.#call, [bytes]))
      .catch(async (error: unknown) => {
        const stored = hasCode(error, 'no-space') ? await this.readEvenIfExpired(key) : undefined;
        if (stored === undefined || !mayBeLogout(stored.seen.text, text)) throw error;
        return writePastQuota(this.#core, at, args, bytes, this.#call);
      });
    return isWritten ? { key, text, revision, endsMs, settlesMs, repliedMs } : undefined;
  }

  /** Runs after the earlier calls for this key. In an outage they fail together, not one timeout after another. */
  inTurn<Result>(key: string, run: () => Promise<Result>): Promise<Result> {
    const afterFailure = (error: unknown) => (isTransient(error) ? Promise.reject(error) : run());
    const turn = (this.#turns.get(key)?.then(run, afterFailure) ?? run()).finally(() => {
      if (this.#turns.get(key) === turn) this.#turns.take(key);
    });
    this.#turns.set(key, turn);
    return turn;
  }

  leftMs({ endsMs }: Seen): number {
    return endsMs - this.#core.clock.wallMs();
  }

  /** A small extension is skipped to save the write. */
  needsTouch(seen: Seen, ttlMs: number): 'shorten' | 'extend' | undefined {
    const leftMs = this.leftMs(seen);
    if (leftMs > ttlMs + jitterMs) return 'shorten';
    return leftMs > ttlMs * enoughLeft ? undefined : 'extend';
  }

  /** Sets a new TTL on a session that exists. The write is conditional on the revision that was read. */
  async touch(
    key: string,
    ttlMs: number,
    change: (value: Value) => Value,
    options: TouchOptions = {},
  ): Promise<void> {
    if (ttlMs <= 0) return void (await this.#texts.delete(key, this.#call));
    let seen =
      options.seen && options.seen.key === key ? options.seen : (await this.read(key))?.seen;
    for (; seen !== undefined; seen = (await this.read(key))?.seen) {
      const need = options.isForced ? 'change' : this.needsTouch(seen, ttlMs);
      if (need === undefined) return;
      const value = change(JSON.parse(seen.text).value);
      const { revision: replaces, settlesMs } = seen;
      const written = await this.write(key, value, ttlMs, { replaces, settlesMs });
      // If a concurrent write won, give up on extending the TTL. Shortening it is retried, because
      // the session must not outlive the earlier expiry.
      if (written || need === 'extend') return;
    }
  }

  #wireKey(key: string) {
    return this.#texts.part().ranges.written(key);
  }
}
