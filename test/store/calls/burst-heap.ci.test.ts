/** A burst of calls uses less heap than `pendingBytesMax`, whose default is most of the heap. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

const entry = new URL('../../../dist/src/store.js', import.meta.url);

it.each([
  "store.limit('k', { points: 1, resetAt })",
  'setting.set(1)',
  "store.lock('k' + calls.length, () => {})",
])('%s leaves room for the application', async (call) => {
  const program = `
    import { json, memoryStore } from ${JSON.stringify(entry)};
    const [pendingBytesMax, resetAt, calls] = [8e6, new Date(), []];
    const store = memoryStore({ pendingBytesMax });
    const setting = await store.setting('s', json(), { initial: 0 });
    const heapBytes = () => (gc(), process.memoryUsage().heapUsed);
    const before = heapBytes();
    // Rejected calls share one promise.
    do calls.push(${call});
    while (calls.at(-1) !== calls.at(-2));
    for (let left = 30; left > 0; left--) await undefined;
    console.log(String((heapBytes() - before) / pendingBytesMax));
    process.exit();`;
  const args = ['--expose-gc', '--input-type=module', '--eval', program];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(Number.parseFloat(stdout)).toBeLessThan(0.92);
});
