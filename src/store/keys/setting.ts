/**
 * A shared setting. Reads come from a local cache, and updates reach all instances asynchronously.
 */

import { CancelController } from '../../base/cancel-signal.ts';
import { compareBytes } from '../../base/compare-bytes.ts';
import { QuorateError } from '../../base/errors.ts';
import { type NamesOf, readOptions } from '../../base/known-options.ts';
import { has } from '../../base/prototypes.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import { fromText } from '../../primitives/byte-string.ts';
import { write } from '../../primitives/keys.ts';
import { keyBytes, namedKey } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import {
  type CallOptions,
  callOptionNames,
  fenceOf,
  type WriteOptions,
  writeOptionNames,
} from '../runtime/options.ts';
import {
  decoded,
  encodeValue,
  type Format,
  type FormatLike,
  formatOf,
  whenEncoded,
} from '../values/formats.ts';
import { changesOf } from './changes.ts';

/** Options of `setting()`. */
export interface SettingOptions<Value> extends CallOptions {
  /** The value to use while none is stored. */
  readonly initial: Value;
}

const settingOptionNames: NamesOf<SettingOptions<unknown>> = { ...callOptionNames, initial: true };

/** A configuration value shared by all instances. */
export class Setting<Value, Given = Value> {
  readonly #core: Core;
  readonly #key: string;
  readonly #format: Format<Value, Given>;
  readonly #initial: Value;
  readonly #listeners = new Set<(value: Value) => void>();
  #value: Value;
  #revision = 0;
  /** The stored form of the value; undefined while none is stored. */
  #bytes: Uint8Array | undefined;
  readonly #closed = new CancelController();

  private constructor(core: Core, key: string, format: Format<Value, Given>, initial: Value) {
    this.#core = core;
    this.#key = key;
    this.#format = format;
    this.#initial = initial;
    this.#value = initial;
  }

  /** Reads the setting and starts watching it. @throws QuorateError `invalid-input` */
  static async open<Value, Given>(
    core: Core,
    name: string,
    format: FormatLike<Value, Given>,
    options: SettingOptions<Value>,
  ): Promise<Setting<Value, Given>> {
    const key = namedKey('setting', name);
    const known = formatOf(format);
    options = readOptions(options ?? {}, settingOptionNames);
    if (!has(options, 'initial')) {
      throw new QuorateError('invalid-config', `the setting ${name} needs an \`initial\` value`);
    }
    const setting = new Setting(core, key, known, options.initial);
    await setting.#checkInitial();
    await setting.#read(options);
    void setting.#follow();
    return setting;
  }

  /** The latest value that this instance has received. */
  get value(): Value {
    return this.#value;
  }

  /**
   * Sets the value for all instances. The local `value` is updated before the promise resolves.
   * @throws QuorateError `closing` after `close()`
   */
  set(value: Given, options: WriteOptions = {}): Promise<void> {
    return this.#core.startCall('value', () => {
      if (this.#closed.aborted)
        throw new QuorateError('closing', `${this.#key} is closed: open it again`);
      options = readOptions(options, writeOptionNames);
      return whenEncoded(encodeValue(this.#format, value), (bytes) => this.#write(bytes, options));
    });
  }

  #write(bytes: Uint8Array, options: WriteOptions): Promise<void> {
    const args = { changes: { puts: [fromText(this.#key)] }, holding: fenceOf(options.holding) };
    return this.#core.executor
      .runFor('revision', write, args, options, [bytes])
      .then((revision) => this.#take(bytes, revision));
  }

  /** Calls `listener` with each new value. Returns a function that unsubscribes. */
  onChange(listener: (value: Value) => void): () => void {
    if (!this.#closed.aborted) this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Stops watching the setting, and rejects further writes. Closing the store also does this. */
  close(): void {
    this.#closed.fire(undefined);
    this.#listeners.clear();
  }

  /**
   * Validates `initial`, but only warns: a schema that transforms its input may reject its own
   * output.
   */
  async #checkInitial(): Promise<void> {
    const initial: unknown = this.#initial;
    if (initial === undefined || initial === null) return;
    try {
      await encodeValue(this.#format, initial as Given);
    } catch (error) {
      const text = "the setting's `initial` value is invalid";
      this.#core.client.backend.logger.warn({ err: error, key: this.#key }, text);
    }
  }

  async #read(options: CallOptions): Promise<void> {
    const { kvs, revision } = await this.#core.client.range(rangeRequest(this.#key), options);
    await this.#take(kvs[0]?.value, revision);
  }

  async #follow(): Promise<void> {
    const { client } = this.#core;
    const signal = this.#closed;
    const range = { key: keyBytes(this.#key), rangeEnd: new Uint8Array() };
    let attempts = 0;
    await client.persist(
      { action: 'watch a setting', fields: { key: this.#key }, signal },
      async () => {
        if (attempts++ > 0) await this.#catchUp();
        for await (const { type, kv } of changesOf(client, range, {
          after: this.#revision,
          signal,
        })) {
          await this.#receive(type === 'put' ? kv.value : undefined, kv.modRevision);
        }
      },
    );
  }

  /** Reads the value after a gap in the watch, and notifies listeners only if it has changed. */
  async #catchUp(): Promise<void> {
    const before = this.#revision;
    const { kvs, revision } = await this.#core.client.range(rangeRequest(this.#key), {
      signal: this.#closed,
    });
    // Keep the value of a concurrent `set()`, which is newer than this read. If no `set()` ran, a
    // higher local revision dates from before a restore, and is replaced.
    if (this.#revision !== before && this.#revision >= revision) return;
    const [bytes, known] = [kvs[0]?.value, this.#bytes];
    const isSame = bytes && known ? compareBytes(bytes, known) === 0 : bytes === known;
    this.#revision = isSame ? revision : revision - 1;
    await this.#receive(bytes, revision);
  }

  /** Another writer may store a value that this program rejects. The previous value then stays. */
  async #receive(value: Uint8Array | undefined, revision: number): Promise<void> {
    try {
      await this.#take(value, revision);
    } catch (error) {
      this.#revision = Math.max(this.#revision, revision);
      this.#complain(error);
    }
  }

  async #take(bytes: Uint8Array | undefined, revision: number): Promise<void> {
    if (revision <= this.#revision) return;
    const value =
      bytes === undefined ? this.#initial : await decoded(this.#format, this.#key, bytes);
    if (revision <= this.#revision) return;
    this.#revision = revision;
    this.#bytes = bytes;
    this.#value = value;
    for (const listener of this.#listeners) this.#notify(listener);
  }

  #notify(listener: (value: Value) => void): void {
    try {
      handlerContext.leave(() => listener(this.#value));
    } catch (error) {
      this.#core.client.backend.logger.error(
        { err: error },
        "a setting's change listener threw an error",
      );
    }
  }

  #complain(error: unknown): void {
    const { logger } = this.#core.client.backend;
    const key = this.#key;
    const text = 'ignoring an invalid stored value; the setting keeps its previous value';
    logger.warn({ err: error, key, code: error instanceof QuorateError ? error.code : '' }, text);
  }
}
