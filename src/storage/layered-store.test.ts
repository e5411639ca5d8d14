import * as fc from 'fast-check';
import { describe, expect, test, vi } from 'vitest';
import { AssertionError } from '../base/assert.ts';
import type { OrderedStore } from '../ports/store.ts';
import { World } from '../sim/world.ts';
import { LayeredStore } from './layered-store.ts';
import { Run } from './run.ts';
import { StagedLayer } from './staged-layer.ts';
import { TableSnapshot, WriteTable } from './write-table.ts';

const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);
const text = (content: Uint8Array | undefined): string | undefined =>
  content && new TextDecoder().decode(content);

/** A simulated node's store, and the layered store of the process that runs on it. */
class Place {
  readonly world: World;
  readonly node;
  layer!: LayeredStore;

  constructor(seed: number) {
    this.world = new World({ seed });
    this.node = this.world.node('a');
    this.open();
  }

  open(): void {
    let store: OrderedStore | undefined;
    this.node.ports.stores.open('s', (answer) => {
      if (answer instanceof Error) throw answer;
      store = answer;
    });
    this.world.runUntil(() => store !== undefined, { limitMs: 1000 });
    this.layer = new LayeredStore(store!, { muchBytes: 2000, fullBytes: 8000 });
  }

  wait(start: (done: (error: Error | null) => void) => void): void {
    let ended = false;
    start((error) => {
      if (error !== null) throw error;
      ended = true;
    });
    this.world.runUntil(() => ended, { limitMs: 1000 });
  }

  flush(index: number): void {
    this.wait((done) => this.layer.flush(markAt(index), done));
  }

  /** Simulates a power loss and a restart. */
  crash(): void {
    this.node.crash();
    this.node.restart();
    this.open();
  }

  all(reverse = false): string {
    return [...this.layer.range({ reverse })]
      .map(({ key, value }) => `${text(key)}=${text(value)}`)
      .join(' ');
  }

  put(key: string, value: string): void {
    this.layer.put(bytes(key), bytes(value));
  }

  remove(key: string): void {
    this.layer.remove(bytes(key));
  }
}

const markAt = (index: number) => ({ position: { index, term: 1 }, state: bytes(`at ${index}`) });

test('reads combine buffered writes with the flushed data', () => {
  const place = new Place(1);
  place.put('a', '1');
  place.put('b', '1');
  place.layer.commit();
  expect(place.all()).toBe('a=1 b=1');
  place.flush(1);
  place.put('b', '2');
  place.put('c', '2');
  place.remove('a');
  expect(place.all()).toBe('b=2 c=2');
  expect(place.all(true)).toBe('c=2 b=2');
  expect(text(place.layer.get(bytes('a')))).toBeUndefined();
  place.layer.rollback();
  expect(place.all()).toBe('a=1 b=1');
  place.crash();
  expect(place.all()).toBe('a=1 b=1');
  expect(place.layer.mark()).toEqual(markAt(1));
});

test('changes made while a flush is in progress are not part of that flush', () => {
  const place = new Place(2);
  place.put('a', '1');
  place.layer.commit();
  let done = false;
  place.layer.flush(markAt(1), () => {
    done = true;
  });
  place.put('a', '2');
  place.put('b', '2');
  place.layer.commit();
  const snapshot = place.layer.snapshot();
  place.world.runUntil(() => done, { limitMs: 1000 });
  place.put('b', '3');
  place.layer.commit();
  expect(place.all()).toBe('a=2 b=3');
  expect([...snapshot.range({})].map(({ value }) => text(value))).toEqual(['2', '2']);
  expect(text(snapshot.get(bytes('b')))).toBe('2');
  snapshot.close();
  place.crash();
  expect(place.all()).toBe('a=1');
});

describe('guards', () => {
  test('an iterator throws an AssertionError if the store is modified during iteration', () => {
    const place = new Place(3);
    place.put('a', '1');
    const walk = place.layer.range({});
    place.put('b', '1');
    expect(() => walk.next()).toThrow(AssertionError);
  });

  test('flushes a command completely or not at all', () => {
    const place = new Place(4);
    place.put('a', '1');
    expect(() => place.layer.flush(markAt(1), () => {})).toThrow(AssertionError);
    expect(() => place.layer.snapshot()).toThrow(AssertionError);
  });

  test('rejects reserved keys and invalid key lengths', () => {
    const { layer } = new Place(5);
    for (const key of [new Uint8Array(0), Uint8Array.of(0), new Uint8Array(1901).fill(1)]) {
      expect(() => layer.put(key, key)).toThrow(AssertionError);
    }
  });
});

test('pressure() rises as unflushed writes accumulate, and a flush that fails on a full disk loses none of them', () => {
  const place = new Place(6);
  const { layer } = place;
  expect(layer.pressure()).toBe('little');
  for (let at = 0; at < 10; at++) place.put(`k${at}`, 'x');
  layer.commit();
  expect(layer.pressure()).toBe('much');
  place.node.volume.failNext({ operation: 'write', code: 'disk-full' });
  expect(() => place.flush(1)).toThrow('simulated');
  for (let at = 0; at < 40; at++) place.put(`l${at}`, 'x');
  place.put('k1', 'y');
  layer.commit();
  expect(layer.pressure()).toBe('full');
  expect(layer.mark()).toBeUndefined();
  const before = place.all();
  place.flush(2);
  expect(layer.pressure()).toBe('little');
  expect(layer.layerBytes).toBe(0);
  expect(place.all()).toBe(before);
  place.crash();
  expect(place.all()).toBe(before);
});

test('a full buffer stays full while its failed flush is retried', () => {
  const place = new Place(6);
  for (let at = 0; at < 60; at++) place.put(`k${at}`, 'x');
  place.layer.commit();
  place.node.volume.failNext({ operation: 'write', code: 'disk-full' });
  expect(() => place.flush(1)).toThrow('simulated');
  place.layer.flush(markAt(2), () => {});
  expect(place.layer.pressure()).toBe('full');
});

test('flushes that keep failing on a full disk lose nothing, and leave no more layers to read', () => {
  const place = new Place(10);
  place.flush(1);
  const get = vi.spyOn(Run.prototype, 'get');
  for (let at = 0; at < 20; at++) {
    place.put('a', `${at}`);
    place.layer.append(bytes(`r${100 + at}`), bytes('x'));
    place.layer.commit();
    place.node.volume.failNext({ operation: 'write', code: 'disk-full' });
    expect(() => place.flush(2)).toThrow('simulated');
  }
  expect(place.layer.get(bytes('none'))).toBeUndefined();
  expect(get).toHaveBeenCalledTimes(1);
  get.mockRestore();
  place.flush(2);
  place.crash();
  expect(place.all().split(' ')).toEqual(['a=19', ...Array(20).fill(expect.stringMatching(/^r/))]);
});

test('retries of a failed flush do not copy a large backlog again', () => {
  const place = new Place(10);
  const failToFlush = (): void => {
    place.layer.commit();
    place.node.volume.failNext({ operation: 'write', code: 'disk-full' });
    expect(() => place.flush(1)).toThrow('simulated');
  };
  for (let at = 0; at < 2_000; at++) place.put(`k${at}`, 'old');
  failToFlush();
  const set = vi.spyOn(WriteTable.prototype, 'set');
  for (let at = 0; at < 100; at++) {
    place.put(`k${at}`, 'first');
    place.put(`k${at >> 1}`, 'new');
    failToFlush();
  }
  expect(set.mock.calls.length).toBeLessThan(2_000);
  set.mockRestore();
  const get = vi.spyOn(TableSnapshot.prototype, 'get');
  expect(place.layer.get(bytes('none'))).toBeUndefined();
  expect(get.mock.calls.length).toBeLessThan(10);
  get.mockRestore();

  const valueAt = (at: number) => (at < 50 ? 'new' : at < 100 ? 'first' : 'old');
  const expected = Array.from({ length: 2_000 }, (_, at) => `k${at}=${valueAt(at)}`).sort();
  expect(place.all().split(' ').sort()).toEqual(expected);
  place.flush(1);
  place.crash();
  expect(place.all().split(' ').sort()).toEqual(expected);
});

test('after one failed disk sync, every later flush fails', () => {
  const place = new Place(7);
  place.put('a', '1');
  place.layer.commit();
  place.node.volume.failNext({ operation: 'sync', code: 'disk-sync-failed' });
  expect(() => place.flush(1)).toThrow('simulated');
  expect(() => place.flush(2)).toThrow('simulated');
});

test('a restore replaces the state, and a partial restore is discarded', () => {
  const place = new Place(8);
  for (let at = 0; at < 30; at++) place.put(`old${at}`, 'x');
  place.layer.commit();
  place.flush(1);
  for (const finish of [false, true]) {
    place.put('old', 'z');
    place.layer.commit();
    place.layer.flush(markAt(2), () => {});
    place.layer.beginRestore();
    expect(place.all()).toBe('');
    for (let at = 0; at < 100; at++) {
      place.put(`new${at}`, 'x'.repeat(50));
      place.wait((done) => place.layer.drain(done));
      expect(place.layer.layerBytes).toBeLessThan(5000);
    }
    expect(place.layer.mark()).toBeUndefined();
    if (finish) {
      place.layer.endRestore();
      place.flush(9);
    } else expect(() => place.layer.flush(markAt(9), () => {})).toThrow('during a restore');
    place.crash();
    expect(place.layer.mark()).toEqual(finish ? markAt(9) : undefined);
    if (!finish) expect(place.all()).toBe('');
  }
  expect(place.all().split(' ').length).toBe(100);
  expect(place.all()).not.toContain('old');
});

test('a flush that has to wait for a restore to clear the old data writes the state as of the flush call', () => {
  const place = new Place(9);
  place.put('old', 'x');
  place.layer.commit();
  place.flush(1);
  place.layer.beginRestore();
  place.put('a', '1');
  place.layer.endRestore();
  let flushed = false;
  place.layer.flush(markAt(2), () => {
    flushed = true;
  });
  place.put('b', '1');
  place.layer.commit();
  place.world.runUntil(() => flushed, { limitMs: 1000 });
  expect(place.all()).toBe('a=1 b=1');
  place.crash();
  expect(place.layer.mark()).toEqual(markAt(2));
  expect(place.all()).toBe('a=1');
});

const step = fc.oneof(
  { weight: 12, arbitrary: fc.record({ put: fc.nat({ max: 40 }) }) },
  { weight: 8, arbitrary: fc.record({ append: fc.constantFrom(0, 0, 30, 1_500) }) },
  { weight: 5, arbitrary: fc.record({ remove: fc.nat({ max: 40 }) }) },
  { weight: 5, arbitrary: fc.constant('commit' as const) },
  { weight: 2, arbitrary: fc.constant('rollback' as const) },
  { weight: 2, arbitrary: fc.constant('flush' as const) },
  { weight: 2, arbitrary: fc.constant('snapshot' as const) },
  { weight: 2, arbitrary: fc.record({ staged: fc.array(fc.nat({ max: 40 })) }) },
  { weight: 1, arbitrary: fc.constant('crash' as const) },
  { weight: 3, arbitrary: fc.record({ run: fc.integer({ min: 1, max: 30 }) }) },
);

test('behaves like a map, and recovers the state of its last flush after a crash', async () => {
  await fc.assert(
    fc.property(fc.array(step, { maxLength: 150, size: 'max' }), fc.nat(), (steps, seed) => {
      const place = new Place(seed);
      let committed = new Map<string, string>();
      let present = new Map<string, string>();
      const history = new Map<number, Map<string, string>>([[0, new Map()]]);
      const snapshots: [ReturnType<LayeredStore['snapshot']>, string][] = [];
      let flushing = false;
      let index = 0;
      const show = (model: Map<string, string>): string =>
        [...model]
          .sort(([a], [b]) => (a < b ? -1 : 1))
          .map(([key, value]) => `${key}=${value}`)
          .join(' ');
      const settle = (commits: boolean): void => {
        if (commits) {
          place.layer.commit();
          committed = new Map(present);
          history.set(++index, committed);
        } else {
          place.layer.rollback();
          present = new Map(committed);
        }
      };
      for (const [at, does] of steps.entries()) {
        if (does === 'commit' || does === 'rollback') settle(does === 'commit');
        else if (does === 'flush' && !flushing) {
          settle(true);
          flushing = true;
          place.layer.flush(markAt(index), (error) => {
            expect(error).toBeNull();
            flushing = false;
          });
        } else if (does === 'snapshot') {
          settle(true);
          snapshots.push([place.layer.snapshot(), show(committed)]);
        } else if (does === 'crash') {
          place.crash();
          flushing = false;
          snapshots.length = 0;
          index = place.layer.mark()?.position.index ?? 0;
          committed = history.get(index)!;
          present = new Map(committed);
        } else if (typeof does === 'object') {
          if ('put' in does) {
            place.put(`k${does.put}`, `${at}`);
            present.set(`k${does.put}`, `${at}`);
          } else if ('append' in does) {
            const [key, value] = [`r${1_000 + at}`, `${at}`.padEnd(does.append, '.')];
            place.layer.append(bytes(key), bytes(value));
            present.set(key, value);
          } else if ('remove' in does) {
            const appended = `r${1_000 + at - does.remove}`;
            place.remove(appended);
            present.delete(appended);
            place.remove(`k${does.remove}`);
            present.delete(`k${does.remove}`);
          } else if ('staged' in does) {
            settle(true);
            const staged = new StagedLayer(place.layer);
            for (const key of does.staged) {
              const removes = staged.get(bytes(`k${key}`)) !== undefined;
              if (removes) staged.remove(bytes(`k${key}`));
              else staged.put(bytes(`k${key}`), bytes(`${at}`));
              if (removes) present.delete(`k${key}`);
              else present.set(`k${key}`, `${at}`);
            }
            const seen = [...staged.range({})].map(
              ({ key, value }) => `${text(key)}=${text(value)}`,
            );
            expect(seen.join(' ')).toBe(show(present));
            expect(place.all()).toBe(show(committed));
            place.layer.adopt(staged);
            settle(true);
          } else place.world.runFor(does.run / 20);
        }
        expect(place.all()).toBe(show(present));
      }
      for (const [snapshot, expected] of snapshots) {
        const found = [...snapshot.range({})].map(
          ({ key, value }) => `${text(key)}=${text(value)}`,
        );
        expect(found.join(' ')).toBe(expected);
      }
    }),
    { numRuns: 100 },
  );
});
