/** The default `pendingBytesMax` admits the bursts that release 0.3 completed, and they fit the heap. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

/** On four times this heap, release 0.3 completed 220,000 pushes and died of 250,000. */
const heapMiB = 100;

/**
 * Calls rejected in one turn share a promise, so the last promise's first index counts admitted
 * calls.
 */
const program = (call: string): string => `
  import { json, memoryStore } from 'quorate/store';
  const store = memoryStore();
  const [plain, configured] = [store.queue('q'), store.queue('c', json(), { concurrency: 1 })];
  const calls = Array.from({ length: 150_000 }, (_, at) => ${call});
  for (let left = 20; left > 0; left--) await undefined;
  gc();
  const usedMiB = process.memoryUsage().heapUsed / 2 ** 20;
  console.log(JSON.stringify({ admitted: calls.indexOf(calls.at(-1)), usedMiB }));
  process.exit();`;

async function run(source: string, limitMiB: number) {
  const flags = ['--expose-gc', `--max-old-space-size=${limitMiB}`, '--input-type=module'];
  const { stdout } = await promisify(execFile)(process.execPath, [...flags, '-e', source]);
  return JSON.parse(stdout);
}

it.each([
  ['plain.push({ at })', 61_000],
  ['configured.push({ at })', 61_000],
  ["store.get('key' + at)", 87_000],
])('admits a large burst of %s without exhausting the heap', async (call, admittedMin) => {
  const { admitted, usedMiB } = await run(program(call), heapMiB);
  expect(admitted).toBeGreaterThan(admittedMin);
  expect(admitted).toBeLessThan(100_000);
  expect(usedMiB).toBeLessThan(0.8 * heapMiB);
});

const repeated = (count: number, write: string): string =>
  `store.transaction((txn) => { for (let n = 0; n < ${count}; n++) txn.${write}; })`;

it.each([
  ['plain.pushMany(Array(100).fill({ value: at }))', 2_500],
  [repeated(100, 'push(plain, at)'), 2_500],
  [repeated(20, "put(at + '/' + n, '')"), 14_000],
])('counts every write in a burst of %s', async (call, admittedMin) => {
  const { admitted, usedMiB } = await run(program(call), 2 * heapMiB);
  expect(admitted).toBeGreaterThan(admittedMin);
  expect(usedMiB).toBeLessThan(0.9 * 2 * heapMiB);
});
