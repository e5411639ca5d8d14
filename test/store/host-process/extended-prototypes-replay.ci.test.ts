/**
 * Replays the common store suite's log while `Object.prototype` has a property named like each
 * optional field.
 */
import { createHash } from 'node:crypto';
import { expect, it } from 'vitest';
import { stringifyJson } from '../../../src/base/json.ts';
import { checkPrototypes } from '../../../src/base/prototypes.ts';
import type { CommandContext } from '../../../src/engine/group/machine.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import type { AppliedBatch } from '../../../src/primitives/native/batch-runner.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { optionalFields } from '../support/optional-fields.ts';
import { storeSuite } from '../support/suites/store-suite.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

const log: [Uint8Array, CommandContext][] = [];

storeSuite(
  'in memory, with its log recorded',
  async () => {
    const cluster = new VirtualCluster('native');
    const { machine } = cluster.memory;
    const apply = machine.apply.bind(machine);
    machine.apply = (bytes, context) => {
      log.push([bytes.slice(), context]);
      return apply(bytes, context);
    };
    const stores = [cluster.open(), cluster.open()];
    return {
      stores,
      pass: (durationMs) => cluster.clock.advance(durationMs),
      close: async () =>
        void (await cluster.within(0, Promise.all(stores.map((store) => store.close())))),
    };
  },
  { opensTwice: false },
);

/**
 * V8 rebuilds a prototype after each redefinition, unless it has over a thousand properties. Hiding
 * the additions for every command would then take a minute. No code looks at these symbols.
 */
const padding = Array.from({ length: 1_024 }, () => Symbol());

/** Synchronous, so that the test runner never sees the additions. */
function replay(names: readonly string[], descriptor: PropertyDescriptor) {
  const machine = new KvMachine(new LayeredStore(new MemoryOrderedStore(() => {})));
  const addition = Object.setPrototypeOf({ ...descriptor, configurable: true }, null);
  const outcomes: unknown[] = [];
  const chunks: Uint8Array[] = [];
  for (const key of padding) Object.defineProperty(Object.prototype, key, { configurable: true });
  for (const name of names) Object.defineProperty(Object.prototype, name, addition);
  try {
    for (const [bytes, context] of log) {
      const outcome = machine.apply(bytes, context);
      const batch = outcome.ok ? (outcome.value as AppliedBatch | undefined) : undefined;
      if (!outcome.ok) outcomes.push(outcome.error.message);
      else if (batch && Object.hasOwn(batch, 'calls'))
        outcomes.push(stringifyJson(batch.results), machine.store.respond(batch, 0).join());
      outcomes.push(machine.hash());
    }
    const snapshot = machine.snapshot();
    for (let next = snapshot.next(); !next.done; next = snapshot.next()) chunks.push(next.value);
  } finally {
    for (const key of [...padding, ...names]) Reflect.deleteProperty(Object.prototype, key);
    checkPrototypes();
  }
  return { outcomes, state: createHash('sha256').update(Buffer.concat(chunks)).digest('hex') };
}

const names = [
  ...optionalFields(['primitives', 'mvcc', 'storage', 'kv']),
  'toJSON',
  'code',
  'value',
];

let unextended: ReturnType<typeof replay> | undefined;

it.each<[string, PropertyDescriptor]>([
  ['numbers', { value: 7, writable: true, enumerable: true }],
  ['methods', { value: () => 'junk', writable: true }],
  ['read-only booleans', { value: true }],
  ['getters', { get: () => 'junk' }],
])(
  'replaying the log gives the same results and state if Object.prototype is extended with %s',
  (_, descriptor) => {
    expect(names).toEqual(expect.arrayContaining(['ttlMs', 'lease', 'group']));
    expect(log.length).toBeGreaterThan(100);
    unextended ??= replay([], {});
    expect(replay(names, descriptor)).toEqual(unextended);
  },
);
