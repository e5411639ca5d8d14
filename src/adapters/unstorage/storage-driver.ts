/** A driver for unstorage, the storage layer of Nitro and Nuxt. */

import { QuorateError } from '../../base/errors.ts';
import { readOptions } from '../../base/known-options.ts';
import { warnOnce } from '../../base/warnings.ts';
import type { Keyspace } from '../../store/keys/keyspace.ts';
import type { Store } from '../../store/store.ts';
import { bytes } from '../../store/values/formats.ts';
import type { PutOptions } from '../../store/writes/put-options.ts';
import { callOptionsOf } from '../options.ts';

/** Options of {@link storageDriver}. */
export interface StorageDriverOptions {
  /** The key prefix. Default `unstorage/`. */
  readonly prefix?: string;
  /** How long each store call may take, for example without a quorum. Default: the store's `timeoutMs`. */
  readonly timeoutMs?: number;
  /** The TTL, in seconds, of items that do not set their own. Default: no expiry. */
  readonly ttl?: number;
  /** Called when a watch ends because the store rejected it or the watcher threw. Default: a process warning. */
  readonly watchFailed?: (error: unknown) => void;
}

/** Options for writing an item. */
export interface StorageItemOptions {
  /** The TTL in seconds; 0 means no expiry. Default: the driver's `ttl`. */
  readonly ttl?: number;
}

/** Called when an item changes. */
export type StorageWatcher = (event: 'update' | 'remove', key: string) => unknown;

/** The driver interface that unstorage calls. */
export interface StorageDriver {
  readonly name: string;
  readonly flags: { readonly ttl: true };
  readonly options: StorageDriverOptions;
  getInstance(): Store;
  hasItem(key: string): Promise<boolean>;
  getItem(key: string): Promise<string | null>;
  getItemRaw(key: string): Promise<Uint8Array | null>;
  setItem(key: string, value: string, options?: StorageItemOptions): Promise<void>;
  /** Accepts bytes or a string. */
  setItemRaw(key: string, value: unknown, options?: StorageItemOptions): Promise<void>;
  removeItem(key: string): Promise<void>;
  getKeys(base?: string): Promise<string[]>;
  clear(base?: string): Promise<void>;
  /** Reports changes made by any instance. Resolves to a function that stops watching. */
  watch(watcher: StorageWatcher): Promise<() => void>;
  /** Stops all watches, and rejects further writes. The store stays open. */
  dispose(): void;
}

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { ignoreBOM: true });

/**
 * Creates an unstorage driver. Items are stored as plain text or bytes, so other programs can read
 * them.
 *
 * @param store the backing store; unstorage's `dispose()` does not close it
 *
 * @example
 * ```ts
 * import { memoryStore } from 'quorate/store';
 * import { storageDriver } from 'quorate/unstorage';
 * import { createStorage } from 'unstorage';
 *
 * const storage = createStorage({ driver: storageDriver(memoryStore()) });
 * await storage.setItem('users:ada', { name: 'Ada' }, { ttl: 3600 });
 * ```
 */
export function storageDriver(store: Store, options: StorageDriverOptions = {}): StorageDriver {
  options = readOptions(options, {
    prefix: 'text',
    timeoutMs: 'number',
    ttl: 'number',
    watchFailed: 'function',
  });
  const { prefix = 'unstorage/' } = options;
  const items: Keyspace<Uint8Array> = store.keyspace(prefix, bytes);
  const call = callOptionsOf(options);
  const watches = new Set<AbortController>();
  let isDisposed = false;
  const openItems = (): Keyspace<Uint8Array> => {
    if (isDisposed) throw new QuorateError('closing', `the driver for "${prefix}" is disposed`);
    return items;
  };
  const timesOf = ({ ttl = options.ttl }: StorageItemOptions = {}): PutOptions =>
    ttl ? { ...call, ttlMs: 1000 * ttl } : call;
  const setItemRaw: StorageDriver['setItemRaw'] = async (key, value, given) => {
    await openItems().put(key, bytesOf(key, value), timesOf(given));
  };
  return {
    name: 'quorate',
    flags: { ttl: true },
    options,
    getInstance: () => store,
    hasItem: async (key) => (await items.get(key, call)) !== undefined,
    getItem: async (key) => {
      const value = await items.get(key, call);
      return value === undefined ? null : decoder.decode(value);
    },
    getItemRaw: async (key) => (await items.get(key, call)) ?? null,
    setItem: setItemRaw,
    setItemRaw,
    removeItem: async (key) => void (await openItems().delete(key, call)),
    getKeys: async (base = '') => {
      const keys: string[] = [];
      for await (const { key } of items.entries({ ...call, prefix: base })) keys.push(key);
      return keys;
    },
    clear: async (base = '') => openItems().deleteAll({ ...call, prefix: base }),
    watch: async (watcher) => {
      const controller = new AbortController();
      void tell(openItems(), watcher, controller.signal).catch(
        options.watchFailed ?? warnOfFailure,
      );
      watches.add(controller);
      return () => {
        watches.delete(controller);
        controller.abort();
      };
    },
    dispose: () => {
      isDisposed = true;
      for (const controller of watches) controller.abort();
      watches.clear();
    },
  };
}

/** Forwards changes to the watcher, and restarts the watch if missed history was compacted. */
async function tell(
  items: Keyspace<Uint8Array>,
  watcher: StorageWatcher,
  signal: AbortSignal,
): Promise<void> {
  for (;;) {
    try {
      for await (const { type, key } of items.watch({ signal })) {
        watcher(type === 'put' ? 'update' : 'remove', key);
      }
      return;
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof QuorateError) || error.code !== 'compacted') throw error;
    }
  }
}

function warnOfFailure(error: unknown): void {
  if (error instanceof QuorateError && error.code === 'closing') return;
  warnOnce(`an unstorage watch has stopped: ${error}`);
}

function bytesOf(key: string, value: unknown): Uint8Array {
  if (value instanceof Uint8Array) return value;
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  if (typeof value === 'string') return encoder.encode(value);
  throw new QuorateError(
    'unsupported-value',
    `the value of "${key}" must be a string or Uint8Array, not ${typeof value}`,
  );
}
