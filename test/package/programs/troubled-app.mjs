/** An application that gets in the way of its shutdown, as TROUBLE says. It logs what happens to it. */
import { setTimeout as sleep } from 'node:timers/promises';

const trouble = process.env.TROUBLE;
const forever = () => new Promise(() => {});

/** @param {'setup' | 'start'} stage */
export async function reach(stage) {
  if (trouble !== stage) return;
  console.log(`stuck in ${stage}`);
  await sleep(600_000);
}

/** @param {import('quorate/store').Store} store */
export function troubledApp(store) {
  const [jobs, endless] = [store.queue('jobs'), store.queue('endless', undefined, { attempts: 1 })];
  let isDatabaseOpen = true;
  /** @param {string} name @param {AbortSignal} signal */
  const queryUntilSignal = async (name, signal) => {
    console.log(`${name} runs`);
    await new Promise((resolve) => signal.addEventListener('abort', resolve));
    await sleep(20);
    console.log(`${name} stopped ${isDatabaseOpen ? 'before' : 'after'} the database`);
    throw signal.reason;
  };
  return {
    async start() {
      await reach('start');
      void jobs.work((value) => `${value} done`);
      void endless.work((_, run) => queryUntilSignal('item', run.signal));
      void store.lead('leader', ({ signal }) => queryUntilSignal('leader', signal));
      await endless.push(1, { id: 'endless' });
    },
    /** @param {import('node:http').IncomingMessage} request @param {import('node:http').ServerResponse} response */
    async listener(request, response) {
      if (request.url?.endsWith('/events'))
        return void response.writeHead(200, { 'content-type': 'text/event-stream' }).write(':\n\n');
      console.log('request arrived');
      while ((await store.health()).ready) await sleep(10);
      response.end(await jobs.result(await jobs.push('job')));
    },
    async closeDatabase() {
      isDatabaseOpen = false;
      await store.lock('last words', () => console.log('database closed'));
      if (trouble === 'throw') throw new Error('the database did not close');
      if (trouble === 'hang') await forever();
    },
  };
}
