/**
 * An instance that works on orders: `OPTIONS` as JSON. It appends a line to a shared trace when a step
 * runs and when it has returned. A synchronous write survives SIGKILL, and the file orders all lines.
 */
import { openSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { json, openStore } from 'quorate/store';

const { member, queue, steps, traceFile } = JSON.parse(process.argv[2] ?? '');
const store = await openStore(member);
const orders = store.queue('orders', json(), queue);
const trace = openSync(traceFile, 'a');

void orders.work(
  async (_, run) => {
    const note = (/** @type {string} */ event, /** @type {string} */ step) =>
      writeSync(trace, `${event} ${run.id}/${step} ${member.name}\n`);
    for (const step of steps) {
      await run.step(step, async ({ writes }) => {
        note('runs', step);
        await sleep(5);
        writes.put(`steps/${run.id}/${step}`, '');
      });
      note('recorded', step);
      if (step === 'charge' && run.id.endsWith('0')) await run.waitFor('approval');
    }
  },
  { concurrency: 40 },
);
process.once('SIGTERM', () => void store.close());
console.log(`${member.name} serves orders`);
