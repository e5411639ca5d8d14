/**
 * An instance that works on orders and their shipments: `OPTIONS` as JSON. It appends what its steps do to
 * a shared trace. A synchronous write survives SIGKILL, and the file orders all lines.
 */
import { openSync, writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { json, openStore } from 'quorate/store';

const { member, limits, screens, life, traceFile } = JSON.parse(process.argv[2] ?? '');
const store = await openStore(member);
const policy = { attempts: 100, retryMs: 20, visibilityMs: 600_000 };
const orders = store.workflow('orders', json(), { ...policy, ...limits });
const shipments = store.workflow('shipments', json(), policy);
const trace = openSync(traceFile, 'a');
let calls = 0;
let state = 'working';

/** @param {string} event @param {string} step @param {string} [call] */
function note(event, step, call = '') {
  writeSync(trace, `${JSON.stringify({ event, step, call, life })}\n`);
}

function drain() {
  if (state !== 'draining') void store.close({ drainMs: 600_000 });
  state = 'draining';
}

/**
 * A step that fails at random. Its effect commits with its result, and names the call that had it.
 * @param {import('quorate/store').WorkflowRun} run
 * @param {unknown} order
 * @param {string} name
 */
async function step(run, order, name, { attempts = policy.attempts, failureRate = 0.05 } = {}) {
  const key = `${order}/${name}`;
  /** @param {import('quorate/store').StepRun} context */
  const work = async ({ signal, writes }) => {
    const call = `${life}/${++calls}`;
    const startsDrain = state === 'stopping';
    note(startsDrain ? 'drains' : 'runs', key, call);
    run.signal.addEventListener('abort', () => {
      if (run.signal.reason.code === 'lock-lost') note('lost', key, call);
    });
    if (startsDrain) drain();
    await sleep(startsDrain ? 300 : 5, undefined, { signal });
    if (!startsDrain && Math.random() < failureRate) {
      note('fails', key, call);
      throw new Error(`${name} is unavailable`);
    }
    writes.put(`steps/${key}`, call);
  };
  await run.step(name, work, { attempts });
  note('recorded', key);
}

const unreliable = { attempts: 2, failureRate: 0.3 };
void shipments.work((order, run) => step(run, order, 'ship', unreliable), { concurrency: 20 });
void orders.work(
  async (order, run) => {
    await step(run, order, 'charge');
    if (run.id.endsWith('0')) await run.waitFor('approval');
    if (screens && (await run.patched('screen'))) await step(run, order, 'screen');
    try {
      await step(run, order, 'reserve', unreliable);
      await run.invoke('ship', shipments, order);
    } catch (error) {
      await step(run, order, 'refund');
      throw error;
    }
  },
  { concurrency: 40 },
);
// The next step starts the drain, so that the drain has a running step to wait for.
process.once('SIGTERM', () => {
  state = 'stopping';
  setTimeout(drain, 5_000).unref();
});
console.log(`${member.name} serves orders`);
