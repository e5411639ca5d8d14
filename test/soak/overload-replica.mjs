/** A replica in `overload.soak.test.ts`. It holds a lock throughout, and runs the load that its parent asks for. */
import { setTimeout as sleep } from 'node:timers/promises';
import { openStore } from 'quorate/store';

process.on('disconnect', () => process.exit(1));

const [dataDir = '', bucket = '', name = ''] = process.argv.slice(2);
const store = await openStore({ dataDir, cluster: { bucket } });
const held = await store.acquire(name);
// Large enough that the cluster is the bottleneck, and not the callers.
const value = 'x'.repeat(2_000);
let [ok, unsure, calls] = [0, 0, 0];
/** @type {Set<string>} */
const codes = new Set();

const onSuccess = () => void ok++;
/** @param {import('quorate').QuorateError} error */
function onFailure({ code, maybeApplied }) {
  codes.add(code);
  if (maybeApplied) unsure++;
}
const put = () => store.put(`${name}/${calls++ % 1_000}`, value).then(onSuccess, onFailure);

/** Returns the calls per second that succeed while the store always has a full batch to send. */
async function measureCapacity(/** @type {number} */ durationMs) {
  const [before, endMs] = [ok, performance.now() + durationMs];
  const loop = async () => {
    while (performance.now() < endMs) await put();
  };
  const loops = Array.from({ length: 1_000 }, loop);
  await sleep(durationMs);
  const perSecond = ((ok - before) * 1_000) / durationMs;
  await Promise.all(loops);
  return perSecond;
}

/** Makes calls at this rate whatever their outcome, and returns the successes per second. */
async function offer(/** @type {number} */ perSecond, /** @type {number} */ durationMs) {
  const [okBefore, callsBefore, startMs] = [ok, calls, performance.now()];
  for (let passedMs = 0; passedMs < durationMs; passedMs = performance.now() - startMs) {
    while (calls - callsBefore < (perSecond * passedMs) / 1_000) void put();
    await sleep(5);
  }
  return ((ok - okBefore) * 1_000) / (performance.now() - startMs);
}

process.on('message', async (/** @type {{ perSecond?: number, durationMs: number }} */ order) => {
  const { perSecond, durationMs } = order;
  if (perSecond === undefined) return void process.send?.(await measureCapacity(durationMs));
  const rates = [];
  for (let third = 0; third < 3; third++) rates.push(await offer(perSecond, durationMs / 3));
  globalThis.gc?.();
  const heapBytes = process.memoryUsage().heapUsed;
  await held[Symbol.asyncDispose]();
  process.send?.({ rates, heapBytes, unsure, calls, codes: [...codes] });
});
process.send?.('ready');
