/** Bucket requests with timeouts and coded errors, and the checks made on a bucket at startup. */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import type { Archive } from '../../member/archive/archive.ts';
import type { Bucket, BucketRequestOptions, OpenedBucket } from '../../ports/bucket.ts';
import { sleep } from '../../ports/sleep.ts';
import { untilAborted } from '../../ports/until-aborted.ts';
import { withTimeout } from '../pacer.ts';

const requestMsMax = 10_000;
/** The attempts of a probe's step. Some stores take one write a second to a key. */
const probeRetries = { pausesMs: [100, 400, 700, 1_500], withinMs: requestMsMax };
const commandRetries = {
  pausesMs: [100, 200, 400, 700, 1_500, 2_000, 2_000, 3_000],
  withinMs: 2.5 * requestMsMax,
};
const probeKeysMax = 16;
const racers = 4;
const cleanupMsMax = 1_000;
const secretKey = 'secret';

export function probeKey(id: string): string {
  return `probe/${id}`;
}

export class BucketAccess {
  /** Whether the latest request succeeded. */
  isHealthy = false;
  readonly opened: OpenedBucket;
  readonly ports: Archive['ports'];
  readonly #isCommand: boolean;
  #isProbed = false;
  /** The objects that failed probes may have left. */
  #failedProbeKeys: string[] = [];

  /** A command retries temporary errors here. A replica repeats whole steps instead. */
  constructor(opened: OpenedBucket, ports: Archive['ports'], { isCommand = false } = {}) {
    this.#isCommand = isCommand;
    this.opened = opened;
    this.ports = ports;
  }

  /** @throws QuorateError `bucket-failed`, `bucket-rejected` */
  request<Value>(
    signal: CancelSignal | undefined,
    send: (bucket: Bucket, options: BucketRequestOptions) => Promise<Value>,
  ): Promise<Value> {
    return this.#isCommand ? this.#retried(signal, send) : this.#attempt(signal, send);
  }

  async #attempt<Value>(
    parent: CancelSignal | undefined,
    send: (bucket: Bucket, options: BucketRequestOptions) => Promise<Value>,
  ): Promise<Value> {
    try {
      const value = await withTimeout(
        this.ports.clock,
        { timeoutMs: requestMsMax, parent },
        // A bucket that the application supplies may ignore its signal.
        (signal) => untilAborted(signal, () => send(this.opened.bucket, { signal })),
      );
      this.isHealthy = true;
      return value;
    } catch (cause) {
      this.isHealthy = false;
      throw this.#coded(cause);
    }
  }

  /** A bucket that the application supplies may throw anything. */
  #coded(cause: unknown): QuorateError {
    if (cause instanceof QuorateError && cause.code.startsWith('bucket-')) return cause;
    if (hasCode(cause, 'backup-damaged')) return cause;
    const reason = cause instanceof Error ? cause.message : String(cause);
    const text = `a request to the bucket ${this.opened.location} failed: ${reason}`;
    return new QuorateError('bucket-failed', text, { cause });
  }

  /**
   * Checks once that the store enforces conditional writes. Some accept the conditions and ignore them.
   * @throws QuorateError `bucket-rejected` if it does not
   */
  async probe(signal?: CancelSignal): Promise<void> {
    if (this.#isProbed) return;
    if (!(await this.#withProbe(signal, (id) => this.#enforcesConditions(probeKey(id), signal)))) {
      const text = `the bucket ${this.opened.location} does not enforce conditional writes (If-Match and If-None-Match), so two clusters could claim it: use a store that supports them`;
      throw new QuorateError('bucket-rejected', text);
    }
    this.#isProbed = true;
  }

  /**
   * Races conditional writes before a store is founded. Some stores check a condition and write in two
   * steps. Passing proves little, so record-keeper.ts also stops a new store that loses its record.
   * @throws QuorateError `bucket-rejected` if two of them succeed
   */
  async race(signal?: CancelSignal): Promise<void> {
    if (await this.#withProbe(signal, (id) => this.#hasOneWinner(probeKey(id), signal))) return;
    const text = `the bucket ${this.opened.location} accepted two simultaneous conditional writes of one object, so two replicas could each found a store: upgrade its server, or use a store whose conditional writes are atomic`;
    throw new QuorateError('bucket-rejected', text);
  }

  /** Races to create the object, and then to replace it. */
  async #hasOneWinner(key: string, signal: CancelSignal | undefined): Promise<boolean> {
    let expected: string | undefined;
    for (const round of [0, 1]) {
      // All contents differ, because a version may be a hash of the content.
      const writes = Array.from({ length: racers }, (_, racer) =>
        this.#attempt(signal, (bucket, options) =>
          bucket.swap(key, Uint8Array.of(round, racer), expected, options),
        ),
      );
      // A sound store may throttle such writes, or report a conflict, so an error counts as a loss.
      const versions = (await Promise.allSettled(writes)).flatMap((each) =>
        each.status === 'fulfilled' ? (each.value ?? []) : [],
      );
      if (versions.length !== 1) return versions.length === 0;
      [expected] = versions;
    }
    return true;
  }

  /** Writes an object for another process to look for while `look` runs. */
  whileMarked<Value>(signal: CancelSignal, look: (id: string) => Promise<Value>): Promise<Value> {
    return this.#withProbe(signal, async (id) => {
      await this.#retried(signal, (bucket, options) =>
        bucket.put(probeKey(id), Uint8Array.of(1), options),
      );
      return look(id);
    });
  }

  /** Deletes the object that `use` writes, and those that earlier probes have left. */
  async #withProbe<Value>(
    signal: CancelSignal | undefined,
    use: (id: string) => Promise<Value>,
  ): Promise<Value> {
    const id = this.randomId();
    const key = probeKey(id);
    const result = await use(id).catch(async (error: unknown) => {
      // If the bucket fails here too, the next probe deletes the object.
      const limits = { timeoutMs: cleanupMsMax };
      const cleanup = withTimeout(this.ports.clock, limits, (own) =>
        untilAborted(own, () => this.opened.bucket.delete(key, { signal: own })),
      );
      await Promise.allSettled([cleanup]);
      this.#failedProbeKeys = [...this.#failedProbeKeys, key].slice(-probeKeysMax);
      throw error;
    });
    const used = [...this.#failedProbeKeys.splice(0), key];
    for (const [at, each] of used.entries()) {
      // A signal that has fired must not leave the object behind.
      const until = signal?.aborted ? undefined : signal;
      await this.#retried(until, (bucket, options) => bucket.delete(each, options)).catch(
        (error: unknown) => {
          this.#failedProbeKeys = used.slice(at).slice(-probeKeysMax);
          throw error;
        },
      );
    }
    return result;
  }

  async #enforcesConditions(key: string, signal: CancelSignal | undefined): Promise<boolean> {
    const swap = async (content: number, expected: string | undefined) => {
      let attempts = 0;
      const version = await this.#retried(signal, (bucket, options) => {
        attempts++;
        return bucket.swap(key, Uint8Array.of(content), expected, options);
      });
      if (version !== undefined || attempts === 1) return version;
      // An earlier attempt may have taken effect.
      const found = await this.#retried(signal, (bucket, options) => bucket.get(key, options));
      return found?.bytes[0] === content ? found.version : undefined;
    };
    const first = await swap(1, undefined);
    return (
      first !== undefined &&
      (await swap(2, undefined)) === undefined &&
      (await swap(3, first)) !== undefined &&
      (await swap(4, first)) === undefined
    );
  }

  /** Repeats a request that fails quickly, as a throttled one does. */
  async #retried<Value>(
    signal: CancelSignal | undefined,
    send: (bucket: Bucket, options: BucketRequestOptions) => Promise<Value>,
  ): Promise<Value> {
    const { clock } = this.ports;
    const { pausesMs, withinMs } = this.#isCommand ? commandRetries : probeRetries;
    const untilMs = clock.monotonicMs() + withinMs;
    for (let attempt = 0; ; attempt++) {
      try {
        return await this.#attempt(signal, send);
      } catch (error) {
        const delayMs = pausesMs[attempt];
        const mayPass = (error as QuorateError).code === 'bucket-failed';
        if (delayMs === undefined || !mayPass || clock.monotonicMs() >= untilMs) throw error;
        await sleep(clock, delayMs, [signal]);
        if (signal?.aborted) throw error;
      }
    }
  }

  /**
   * The generated secret with which replicas on one machine authenticate, if the bucket has one.
   */
  async readSecret(signal?: CancelSignal): Promise<string | undefined> {
    const found = await this.request(signal, (bucket, options) => bucket.get(secretKey, options));
    return found && new TextDecoder().decode(found.bytes).trim();
  }

  /** Like {@link readSecret}, but creates the secret if needed. */
  async sharedSecret(signal?: CancelSignal): Promise<string> {
    for (;;) {
      const known = await this.readSecret(signal);
      if (known !== undefined) return known;
      const bytes = new TextEncoder().encode(this.ports.crypto.randomBytes(32).toHex());
      await this.request(signal, (bucket, options) =>
        bucket.swap(secretKey, bytes, undefined, options),
      );
    }
  }

  archive(id: string, keys: readonly string[]): Archive {
    const given = this.opened.bucket;
    const coded = async <Value>(send: () => Promise<Value>): Promise<Value> => {
      try {
        return await send();
      } catch (cause) {
        throw this.#coded(cause);
      }
    };
    const bucket: Bucket = {
      get: (...args) => coded(() => given.get(...args)),
      put: (...args) => coded(() => given.put(...args)),
      swap: (...args) => coded(() => given.swap(...args)),
      list: (...args) => coded(() => given.list(...args)),
      delete: (...args) => coded(() => given.delete(...args)),
    };
    return { bucket, id, keys, ports: this.ports, isPatient: this.#isCommand };
  }

  randomId(): string {
    return this.ports.crypto.randomBytes(8).toHex();
  }
}
