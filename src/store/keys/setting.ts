/** A setting that all processes share: read at once from memory, and changed everywhere soon after. */
import { QuorateError } from '../../base/errors.ts';
import { checkOptions, type NamesOf } from '../../base/known-options.ts';
import { putRequest, rangeRequest } from '../../mvcc/make-request.ts';
import { keyBytes, namedKey } from '../key-layout.ts';
import { type CallOptions, callOptionNames } from '../runtime/asking.ts';
import type { Core } from '../runtime/core.ts';
import type { WriteOptions } from '../runtime/writer.ts';
import { changesOf } from './changes.ts';
import { decoded, type Format, type FormatLike, formatOf } from './formats.ts';

/** How a setting is opened. */
export interface SettingOptions<Value> extends CallOptions {
  /** What holds while nobody has set it. */
  readonly initial: Value;
}

const settingOptionNames: NamesOf<SettingOptions<unknown>> = { ...callOptionNames, initial: true };

/** The pause before a setting is followed again, if something is wrong with that. */
const againMs = 500;

/** A setting that all processes share. */
export class Setting<Value, Given = Value> {
  readonly #core: Core;
  readonly #key: string;
  readonly #format: Format<Value, Given>;
  readonly #initial: Value;
  readonly #listeners = new Set<(value: Value) => void>();
  #value: Value;
  #revision = 0;
  #stop: () => void = () => {};
  #closed = false;

  private constructor(core: Core, key: string, format: Format<Value, Given>, initial: Value) {
    this.#core = core;
    this.#key = key;
    this.#format = format;
    this.#initial = initial;
    this.#value = initial;
  }

  /** Reads the setting, and follows it from then on. @throws QuorateError `invalid-input` */
  static async open<Value, Given>(
    core: Core,
    name: string,
    format: FormatLike<Value, Given>,
    options: SettingOptions<Value>,
  ): Promise<Setting<Value, Given>> {
    const key = namedKey('setting', name);
    const known = formatOf(format);
    checkOptions(options ?? {}, settingOptionNames);
    if (!('initial' in (options ?? {}))) {
      throw new QuorateError('invalid-config', `the setting ${name} needs an \`initial\` value`);
    }
    const setting = new Setting(core, key, known, options.initial);
    await setting.#checkInitial();
    await setting.#read(options);
    void setting.#follow();
    return setting;
  }

  /** What it is now, as far as this process has heard. */
  get value(): Value {
    return this.#value;
  }

  /** Sets it for everybody; here it holds as soon as this returns. */
  async set(value: Given, options: WriteOptions = {}): Promise<void> {
    const bytes = await this.#format.encode(value);
    const { revision } = await this.#core.writer.write(options, () => ({
      operations: [putRequest(this.#key, bytes)],
    }));
    await this.#take(bytes, revision);
  }

  /** Calls `listener` with each new value; returns how to stop that. */
  onChange(listener: (value: Value) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  /** Follows it no longer; the store's end does the same. */
  close(): void {
    this.#closed = true;
    this.#listeners.clear();
    this.#stop();
  }

  /**
   * Only told: a schema that makes other values than it is given may well refuse them.
   */
  async #checkInitial(): Promise<void> {
    const initial: unknown = this.#initial;
    if (initial === undefined || initial === null) return;
    try {
      await this.#format.encode(initial as Given);
    } catch (error) {
      const text = 'the initial value of a setting is none that could be set';
      this.#core.asking.home.logger.warn({ err: error, key: this.#key }, text);
    }
  }

  async #read(options: CallOptions): Promise<void> {
    const { asking } = this.#core;
    const request = rangeRequest(this.#key);
    const { kvs, revision } = await asking.ask(options, (limits) =>
      asking.home.range(request, limits),
    );
    await this.#take(kvs[0]?.value, revision);
  }

  async #follow(): Promise<void> {
    const { asking } = this.#core;
    const range = { key: keyBytes(this.#key), rangeEnd: new Uint8Array() };
    while (!this.#closed && !asking.closed.aborted) {
      try {
        const changes = changesOf(asking, range, { after: this.#revision });
        this.#stop = () => void changes.return();
        for await (const { type, kv } of changes) {
          await this.#hear(type === 'put' ? kv.value : undefined, kv.modRevision);
        }
      } catch (error) {
        if (asking.closed.aborted || this.#closed) return;
        asking.home.logger.debug({ err: error }, 'a setting has to be read anew');
        await this.#read({}).catch((failure: unknown) => this.#complain(failure));
        await asking.rest(againMs);
      }
    }
  }

  /** What others have written may be no value for this program: then the one before stays. */
  async #hear(value: Uint8Array | undefined, revision: number): Promise<void> {
    try {
      await this.#take(value, revision);
    } catch (error) {
      this.#revision = revision;
      this.#complain(error);
    }
  }

  async #take(bytes: Uint8Array | undefined, revision: number): Promise<void> {
    if (revision <= this.#revision) return;
    const value =
      bytes === undefined ? this.#initial : await decoded(this.#format, this.#key, bytes);
    if (revision <= this.#revision) return;
    const isFirst = this.#revision === 0;
    this.#revision = revision;
    this.#value = value;
    if (!isFirst) for (const listener of this.#listeners) this.#tell(listener);
  }

  #tell(listener: (value: Value) => void): void {
    try {
      listener(this.#value);
    } catch (error) {
      this.#core.asking.home.logger.error({ err: error }, 'a listener to a setting has failed');
    }
  }

  #complain(error: unknown): void {
    const { logger } = this.#core.asking.home;
    const key = this.#key;
    const text = 'a setting keeps its value: what was stored cannot be used';
    logger.warn({ err: error, key, code: error instanceof QuorateError ? error.code : '' }, text);
  }
}
