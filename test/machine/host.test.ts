/** A typed machine's results do not depend on its host's prototypes, or on failures of one replica. */
import { afterEach, expect, it, vi } from 'vitest';
import { machine, map } from '../../src/index.ts';
import { jsonText } from '../../src/machine/json-text.ts';
import { ValueReader } from '../../src/machine/value-reader.ts';
import { ValueWriter } from '../../src/machine/value-writer.ts';
import { MemoryOrderedStore } from '../../src/storage/memory-ordered-store.ts';
import { Driven } from './manual-driver.ts';

const define = (on: 'memory' | 'disk' = 'memory') =>
  machine({
    state: { values: map<string, unknown>({ on }), total: 0 },
    commands: {
      put(state, value: unknown) {
        state.total++;
        state.values.set('key', value);
        return state.values.get('key');
      },
      tolerant(state) {
        try {
          state.values.set('key', new Map());
        } catch {}
      },
      fail(_, message: string) {
        throw new RangeError(message);
      },
    },
  });
const noMemory = new RangeError('Array buffer allocation failed');
const failing = (): never => {
  throw noMemory;
};

afterEach(() => void vi.restoreAllMocks());

function run() {
  const driven = new Driven(define());
  const failed = driven.machine.encodeOutcome(driven.outcome('fail', 'no'));
  return [
    driven.run('put', { total: 1, code: 2 }),
    failed,
    driven.snapshot(),
    driven.machine.hash(),
  ];
}

it.each<[string, PropertyDescriptor]>([
  ['read-only names', { value: 'junk' }],
  ['accessors', { get: () => 'junk', set: () => {} }],
])(
  'a machine gives the same results, snapshot and hash when Object.prototype has extra %s',
  (_, descriptor) => {
    const names = ['total', 'code', 'details'];
    let extended: unknown;
    for (const name of names)
      Object.defineProperty(Object.prototype, name, { ...descriptor, configurable: true });
    try {
      extended = run();
    } finally {
      for (const name of names) Reflect.deleteProperty(Object.prototype, name);
    }
    expect(extended).toEqual(run());
  },
);

it("the JSON export of a machine's state does not call Date.prototype.toJSON", () => {
  vi.spyOn(Date.prototype, 'toJSON').mockReturnValue('junk');
  expect(jsonText(new Date(0))).toBe('{"$date":"1970-01-01T00:00:00.000Z"}');
});

it('apply() throws instead of returning a failed result when memory runs out while it decodes a log entry', () => {
  const driven = new Driven(define());
  vi.spyOn(ValueReader.prototype, 'value').mockImplementation(failing);
  expect(() => driven.outcome('put', 1)).toThrow(noMemory);
});

it.each(['put', 'tolerant'])(
  'apply() throws instead of returning a failed result when encoding a value runs out of memory in the command "%s"',
  (name) => {
    const driven = new Driven(define());
    driven.run('put', 1);
    const entry = driven.machine.encode(name, new Map()) as Uint8Array;
    vi.spyOn(ValueWriter.prototype, 'take').mockImplementationOnce(failing);
    expect(() => driven.apply(entry)).toThrow(noMemory);
  },
);

it.each(['put', 'tolerant'])(
  'apply() throws instead of returning a failed result when a disk read fails in the command "%s"',
  (name) => {
    const store = new MemoryOrderedStore(() => {});
    const stored = define('disk').create({ store });
    const entry = stored.encode(name, 1) as Uint8Array;
    store.get = failing;
    expect(() => stored.apply(entry, { index: 2, term: 1, timeMs: 0 })).toThrow(noMemory);
  },
);

it("apply() returns a command-failed result when the command's own code throws", () => {
  expect(new Driven(define()).outcome('fail', noMemory.message)).toMatchObject({
    error: { code: 'command-failed' },
  });
});
