/**
 * An archive's bucket requests, with timeouts, retries and cancellation. Keys are relative to the
 * archive's prefix.
 */

import { CancelController, type CancelSignal, whenFired } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { FreeablePool } from '../../base/freeable-bytes.ts';
import { hasCode } from '../../base/has-code.ts';
import { wrongValue } from '../../base/known-options.ts';
import type { BucketRequestOptions } from '../../ports/bucket.ts';
import { endOfTurn, nextSlice, sleep } from '../../ports/sleep.ts';
import type { Archive } from './archive.ts';
import {
  corruptArchiveError,
  decodeObject,
  encodeObject,
  type Opened,
  parsed,
} from './object-format.ts';

const requestTimeoutMs = 30_000;
/**
 * The shorter timeout for the first attempt of a request, extended by the size that it sends.
 * Otherwise one dead connection would use up the time that the last member has for its final
 * upload.
 */
const firstAttempt = { timeoutMs: 5_000, bytesPerMs: 128 };
/**
 * A large upload gets only half of the default `leaveTimeoutMs` for its first attempt, unless the
 * previous one has shown that the connection is slow.
 */
const largeUpload = { bytesMin: 2 ** 19, firstTimeoutMs: 10_000 };
/** The pauses between the attempts of an idempotent request. */
const retryDelaysMs = [50, 200, 500, 1000];
const patientDelaysMs = [...retryDelaysMs, 1000, 2000, 2000, 4000, 4000];
const deletesAtOnce = 8;
/** Every bucket stores objects of this size. */
const objectBytesMax = 16 * 2 ** 20;
/** More than an object's envelope takes; see object-format.ts. */
const envelopeBytes = 4 * 2 ** 10;

export class Objects {
  readonly archive: Archive;
  readonly signal: CancelSignal | undefined;
  /** Whether reads are large and share the bandwidth, so that a first attempt needs its full time. */
  readsInBulk = false;
  /** How long the latest large upload took. Shared with every {@link scope}. */
  #largeUpload = { tookMs: 0 };
  /** Shared with every {@link scope}. */
  #buffers = new FreeablePool(objectBytesMax);
  readonly #root: string;
  readonly #onFailure: (error: unknown) => void;

  /** @param onFailure called for each failed attempt that is retried */
  constructor(archive: Archive, signal?: CancelSignal, onFailure = (_error: unknown) => {}) {
    if (!/^[\w-][\w.-]*$/.test(archive.id))
      throw wrongValue('the archive id', archive.id, 'ASCII letters, digits, "-", "_" and "."');
    this.archive = archive;
    this.signal = signal;
    this.#root = `archive/${archive.id}/`;
    this.#onFailure = onFailure;
  }

  /** A view whose pending requests can be cancelled separately, with `end`. */
  scope(): { readonly objects: Objects; end(): void } {
    const controller = new CancelController();
    const unlink = whenFired([this.signal], (reason) => controller.fire(reason));
    const end = (): void => {
      unlink();
      controller.fire(undefined);
    };
    const objects = new Objects(this.archive, controller, this.#onFailure);
    objects.#largeUpload = this.#largeUpload;
    objects.#buffers = this.#buffers;
    return { objects, end };
  }

  corruptError(key: string, what: string): QuorateError {
    return corruptArchiveError(this.#root + key, what);
  }

  /** Reads an object that must exist. @throws QuorateError `backup-damaged` if it does not */
  async read<Value>(key: string, decode: (opened: Opened) => Value): Promise<Value> {
    const path = this.#root + key;
    const object = await this.#retried(
      path,
      (options) => this.archive.bucket.get(path, options),
      this.readsInBulk ? requestTimeoutMs : firstTimeoutMs(0),
    );
    if (object === undefined) throw this.corruptError(key, 'is missing');
    const opened = await decodeObject(this.archive, path, object.bytes);
    return parsed(path, () => decode(opened));
  }

  /** Memory in which content of this size is collected and then encoded, as the `into` of a write. */
  buffer(contentBytes: number): Uint8Array {
    return this.#buffers.take(contentBytes + envelopeBytes);
  }

  /** @param into as in {@link encodeObject}. It is freed afterwards, if it is from {@link buffer}. */
  async put(key: string, content: Uint8Array, into?: Uint8Array): Promise<void> {
    await this.#write(key, content, into, async (path, bytes, options) => {
      await this.archive.bucket.put(path, bytes, options);
      return true;
    });
  }

  /** Like {@link put}, but returns false if the object exists, which an earlier attempt may cause. */
  create(key: string, content: Uint8Array, into?: Uint8Array): Promise<boolean> {
    return this.#write(key, content, into, async (path, bytes, options) => {
      return (await this.archive.bucket.swap(path, bytes, undefined, options)) !== undefined;
    });
  }

  async #write(
    key: string,
    content: Uint8Array,
    into: Uint8Array | undefined,
    send: (path: string, bytes: Uint8Array, options: BucketRequestOptions) => Promise<boolean>,
  ): Promise<boolean> {
    const path = this.#root + key;
    const bytes = await encodeObject(this.archive, path, content, into);
    let attempts = 0;
    const isWritten = await this.#upload(path, bytes, (options) => {
      attempts++;
      return send(path, bytes, options);
    });
    // An attempt that timed out or was refused may still be reading the bytes.
    if (into !== undefined && isWritten && attempts === 1) this.#buffers.free(into);
    return isWritten;
  }

  async list(prefix: string): Promise<readonly string[]> {
    const path = this.#root + prefix;
    const keys = await this.#retried(
      path,
      (options) => this.archive.bucket.list(path, options),
      firstTimeoutMs(0),
    );
    return keys.map((key) => key.slice(this.#root.length));
  }

  /** The next keys after `after`. A bucket that ignores ranges returns all of them at once. */
  async page(prefix: string, after: string, keysMax?: number) {
    const path = this.#root + prefix;
    const startAfter = this.#root + after;
    const listed = await this.#retried(
      path,
      (options) => this.archive.bucket.list(path, { ...options, startAfter, keysMax }),
      firstTimeoutMs(0),
    );
    const keys = listed
      .filter((key) => key > startAfter)
      .map((key) => key.slice(this.#root.length));
    return { keys, isLast: keys.length !== keysMax };
  }

  async delete(keys: readonly string[]): Promise<void> {
    for (let at = 0; at < keys.length; at += deletesAtOnce) {
      const paths = keys.slice(at, at + deletesAtOnce).map((key) => this.#root + key);
      await Promise.all(
        paths.map((path) =>
          this.#retried(path, (options) => this.archive.bucket.delete(path, options)),
        ),
      );
    }
  }

  /** @throws QuorateError `aborted` */
  async sleep(delayMs: number): Promise<void> {
    await sleep(this.archive.ports.clock, delayMs, [this.signal]);
    this.checkSignal();
  }

  /** Lets other work run. @throws QuorateError `aborted` */
  async nextTurn(): Promise<void> {
    await endOfTurn(this.archive.ports.clock);
    this.checkSignal();
  }

  /** Like {@link nextTurn}, but catches up if other work makes the turns long. */
  async nextSlice(): Promise<void> {
    await nextSlice(this.archive.ports.clock);
    this.checkSignal();
  }

  /** @throws QuorateError `aborted` */
  checkSignal(): void {
    if (this.signal?.aborted === true) throw cancelled(this.signal.reason);
  }

  #upload<Value>(path: string, { length }: Uint8Array, request: Request<Value>): Promise<Value> {
    const firstMs = firstTimeoutMs(length);
    if (length < largeUpload.bytesMin) return this.#retried(path, request, firstMs);
    const { clock } = this.archive.ports;
    const timed: Request<Value> = async (options) => {
      const sinceMs = clock.monotonicMs();
      const value = await request(options);
      this.#largeUpload.tookMs = clock.monotonicMs() - sinceMs;
      return value;
    };
    const expectedMs = Math.max(
      largeUpload.firstTimeoutMs,
      Math.ceil(2 * this.#largeUpload.tookMs),
    );
    return this.#retried(path, timed, Math.min(firstMs, expectedMs));
  }

  async #retried<Value>(
    path: string,
    request: Request<Value>,
    firstMs = requestTimeoutMs,
  ): Promise<Value> {
    const { isPatient } = this.archive;
    for (const [at, delayMs] of (isPatient ? patientDelaysMs : retryDelaysMs).entries()) {
      try {
        return await this.#attempt(path, request, at === 0 ? firstMs : requestTimeoutMs);
      } catch (error) {
        if (this.signal?.aborted === true || hasCode(error, 'backup-damaged')) throw error;
        if (at >= retryDelaysMs.length && !hasCode(error, 'bucket-failed')) throw error;
        this.#onFailure(error);
      }
      await this.sleep(delayMs);
    }
    return this.#attempt(path, request, requestTimeoutMs);
  }

  /** Settles on a timeout or cancellation even if the bucket ignores its signal. */
  #attempt<Value>(path: string, request: Request<Value>, timeoutMs: number): Promise<Value> {
    if (this.signal?.aborted === true) return Promise.reject(cancelled(this.signal.reason));
    return new Promise((resolve, reject) => {
      const signal = new CancelController();
      const end = (): void => {
        cancel();
        unlink();
      };
      const fail = (error: QuorateError): void => {
        end();
        reject(error);
        signal.fire(error);
      };
      const cancel = this.archive.ports.clock.after(timeoutMs, () => {
        const text = `the bucket did not respond within ${timeoutMs} ms to a request for ${path}`;
        fail(new QuorateError('timeout', text));
      });
      const unlink = whenFired([this.signal], (reason) => fail(cancelled(reason)));
      const send = async (): Promise<Value> => request({ signal });
      void send().then(resolve, reject).finally(end);
    });
  }
}

type Request<Value> = (options: BucketRequestOptions) => Promise<Value>;

function firstTimeoutMs(sizeBytes: number): number {
  const { timeoutMs, bytesPerMs } = firstAttempt;
  return Math.min(requestTimeoutMs, timeoutMs + Math.floor(sizeBytes / bytesPerMs));
}

function cancelled(cause: unknown): QuorateError {
  return new QuorateError('aborted', 'the backup request was aborted by its signal', { cause });
}

/** How many bytes of objects are requested ahead, judging by the sizes of recent ones. */
const prefetchBytes = 24 * 2 ** 20;
const prefetchMin = 4;
const prefetchMax = 24;

/** Loads items concurrently and yields them in order. Ending early cancels the pending requests. */
export async function* prefetched<Item, Value extends { readonly sizeBytes: number }>(
  parent: Objects,
  items: Iterable<Item>,
  load: (objects: Objects, item: Item) => Promise<Value>,
): AsyncGenerator<Value, void> {
  const { objects, end } = parent.scope();
  objects.readsInBulk = true;
  const source = items[Symbol.iterator]();
  const pending: Promise<Value>[] = [];
  let recentBytes = prefetchBytes / prefetchMin;
  try {
    for (;;) {
      const ahead = Math.min(prefetchMax, Math.max(prefetchMin, prefetchBytes / recentBytes));
      while (pending.length < ahead) {
        const next = source.next();
        if (next.done === true) break;
        const loading = load(objects, next.value);
        // Suppress an unhandled rejection: the promise is awaited later, unless an earlier load
        // fails.
        loading.catch(() => {});
        pending.push(loading);
      }
      const value = await pending.shift();
      if (value === undefined) return;
      recentBytes = Math.max(value.sizeBytes, recentBytes / 2, 1);
      yield value;
    }
  } finally {
    end();
  }
}
