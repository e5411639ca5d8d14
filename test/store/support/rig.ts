/**
 * A test fixture: a store on virtual time whose backend calls can be counted, delayed and failed.
 * Also has shared assertions.
 */
import { expect } from 'vitest';
import { type ErrorCode, QuorateError } from '../../../src/base/errors.ts';
import {
  decodeMessage,
  isForChannels,
  messageKinds,
  type WireCall,
} from '../../../src/primitives/native/protocol.ts';
import { scanRows } from '../../../src/primitives/records/record-table.ts';
import type { Backend, BackendCall, CallHandlers } from '../../../src/store/backends/backend.ts';
import { callsOf } from '../../../src/store/backends/memory/instance-backend.ts';
import type { StoreOptions } from '../../../src/store/backends/store-options.ts';
import { json, type QueueOptions } from '../../../src/store.ts';
import { type modes, VirtualCluster } from './virtual-cluster.ts';

const methods = ['native', 'call'] as const;
type Fault = (send: () => Promise<unknown>) => Promise<unknown>;

export const forever = (): Promise<never> => new Promise(() => {});
export const numbers = (length: number): number[] => Array.from({ length }, (_, at) => at);
export const items = (count: number) => numbers(count).map((value) => ({ value }));
export const fail = (): Promise<never> => Promise.reject(new Error('bad'));
export const whenAborted = (signal: AbortSignal): Promise<never> =>
  new Promise((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
export const failing =
  (code: ErrorCode, maybeApplied = false) =>
  (): Promise<never> =>
    Promise.reject(new QuorateError(code, `injected ${code}`, { maybeApplied }));
export const losingReply: Fault = (send) => send().then(failing('connection-lost', true));

export type Overrides = Partial<Backend & CallHandlers>;

/** Replaces members of a backend, including getters, and single calls by their names. */
export function override(backend: Backend, overrides: Overrides): Backend {
  const original = backend.call;
  const calls: Partial<CallHandlers> = overrides;
  const call: BackendCall = (name, input, limits) =>
    calls[name]?.(input, limits) ?? original(name, input, limits);
  return Object.defineProperties(backend, Object.getOwnPropertyDescriptors({ call, ...overrides }));
}

export function rig(
  mode: (typeof modes)[number] = 'native',
  options: QueueOptions = {},
  storeOptions: StoreOptions = {},
) {
  const cluster = new VirtualCluster(mode);
  const { clock, memory } = cluster;
  /** For each backend call: the names of the store operations in it, or else the call's name. */
  const requests: string[][] = [];
  const faults: { name: string; fault: Fault; times: number }[] = [];
  const store = cluster.open((backend) => {
    for (const method of methods) {
      const call = backend[method].bind(backend) as (...args: unknown[]) => Promise<unknown>;
      const intercepted = (...args: unknown[]): Promise<unknown> => {
        const names = method === 'native' ? rulesIn(args[0] as Uint8Array) : [args[0] as string];
        requests.push(names);
        const found = faults.find((each) => names.includes(each.name) && each.times-- > 0);
        return found === undefined ? call(...args) : found.fault(() => call(...args));
      };
      Object.assign(backend, { [method]: intercepted });
    }
    return backend;
  }, storeOptions);
  const other = cluster.open();
  return {
    cluster,
    store,
    other,
    requests,
    queue: store.queue('q', json(), options),
    /** The same queue on another instance, which no fault affects. */
    remote: other.queue('q'),
    seen: [] as unknown[],
    now: () => clock.monotonicMs(),
    pass: (durationMs: number) => clock.advance(durationMs),
    sleep: (durationMs: number) => cluster.sleep(durationMs),
    within: <T>(durationMs: number, promise: Promise<T>) => cluster.within(durationMs, promise),
    sent: (name: string) => requests.filter((names) => names.includes(name)).length,
    inject: (name: string, fault: Fault, times = 1) => void faults.push({ name, fault, times }),
    /** The fields of the warnings and errors so far. Each must have a complete message. */
    logged: () =>
      cluster.lines.map(({ text, fields }) => {
        expect(text).toMatch(/^\S.{10,}\S$/);
        expect(text).not.toMatch(/undefined|not ;|unexpectedly/);
        return fields;
      }),
    /** The keys of all records except those that a store keeps permanently. */
    records: () =>
      Array.from(
        scanRows(memory.machine.recordSnapshot(), '', '\xff', false),
        ([key]) => key,
      ).filter((key) => !/^#(format|client|tokens|pages|locks)/.test(key)),
  };
}

function rulesIn(request: Uint8Array): string[] {
  if (isForChannels(request)) return ['channels'];
  type Header = { calls?: WireCall[]; added?: [number, WireCall][] };
  if (request[0] === messageKinds.commands)
    return callsOf(request).flatMap((call, at, all) => (call === all[at - 1] ? [] : call[0]));
  const { calls, added } = decodeMessage<Header>(request).header;
  if (added !== undefined) return ['waits', ...added.map(([, [name]]) => name)];
  return calls?.filter(Array.isArray).map(([name]) => name) ?? ['status'];
}

/** Expects an error with this code, whose message names each of `mentions`. */
export async function rejects(
  call: Promise<unknown> | (() => unknown),
  code: ErrorCode,
  ...mentions: string[]
): Promise<QuorateError> {
  const error = await (async () => (typeof call === 'function' ? call() : call))().then(
    () => undefined,
    (thrown) => thrown,
  );
  expect(error).toMatchObject({ code, message: expect.stringMatching(/^\S.{10,}\S$/s) });
  for (const mention of mentions) expect(error.message).toContain(mention);
  return error;
}

/** A value that no step can record. */
export const oversized = (): string => 'x'.repeat(300_000);
