/** `quorate queue` and `quorate schedule`, against an embedded store and a server. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { commands } from '../../src/cli/commands.ts';
import { bytes } from '../../src/store.ts';
import {
  deploy,
  failedQueue,
  idleJob,
  markup,
  refundedOrder,
  sleepingOrder,
} from '../console/queue-fixtures.ts';
import { until } from '../processes/waiting.ts';

function cli(flags: readonly string[]) {
  const log = vi.spyOn(console, 'log').mockImplementation(() => {});
  onTestFinished(() => log.mockRestore());
  const text = async (line: string): Promise<string> => {
    const [command, ...args] = line.split(' ');
    expect(await (await commands[command!]!()).run([...flags, '--timeout=60s', ...args])).toBe(0);
    return log.mock.lastCall![0];
  };
  const json = async (line: string) => JSON.parse(await text(`${line} --json`));
  const fails = (line: string, code: string) => expect(text(line)).rejects.toMatchObject({ code });

  return { text, json, fails };
}

test.each(['embedded', 'server'] as const)(
  '`quorate queue` and `quorate schedule` inspect and change the queues and scheduled jobs of a store (%s)',
  async (kind) => {
    const { store, flags } = await deploy(kind);
    const { text, json, fails } = cli(flags);
    const queue = await failedQueue(store, 'orders', 120);
    await text('queue pause orders');
    expect(await text('queue')).toMatch(/orders +paused( +0){5} +120/);
    await text('queue resume orders');
    expect(await json('queue list --sample 10ms')).toMatchObject([
      { paused: false, completedPerSecond: 0 },
    ]);
    const notice = vi.spyOn(console, 'error').mockImplementation(() => {});
    onTestFinished(() => notice.mockRestore());
    expect(await json('queue items orders failed --limit 3 --reverse')).toHaveLength(3);
    expect(await json('queue items orders failed')).toHaveLength(50);
    expect(notice).toHaveBeenCalledExactlyOnceWith(expect.stringContaining('stops at 50 items'));
    expect(await json('queue items orders --search ID/119 --since 1h')).toMatchObject([
      { id: 'id/119' },
    ]);
    expect(await json('queue items orders failed --search stock --limit 110')).toHaveLength(110);
    for (const filter of ['--search nothing', '--until 1h', '--since 2999-01-01'])
      expect(await json(`queue items orders failed ${filter}`)).toEqual([]);
    const flow = store.workflow('calls', undefined, { retryMs: 3_600_000 });
    const refused = new Error('fetch failed', { cause: { code: 'ECONNREFUSED' } });
    void flow.work((_, run) => run.step('call', () => Promise.reject(refused)));
    await flow.push(0, { id: 'a' });
    await expect.poll(async () => (await flow.counts()).delayed, { timeout: 30_000 }).toBe(1);
    expect(await json('queue items calls --search econnrefused')).toMatchObject([{ id: 'a' }]);
    expect(await json('queue items calls --search queue.ci.test')).toEqual([]);
    await fails('queue items orders --since 2027-13-01', 'invalid-config');
    expect(await json('queue show orders id/0')).toMatchObject({
      payload: JSON.stringify({ markup }),
      steps: [{ name: 'reserve' }],
    });
    const shown = await text('queue show orders id/0');
    expect(shown).toMatch(/State: +failed.*reserve +step.*queue-fixtures/s);
    expect(shown + (await text('queue items orders failed'))).not.toContain('\u001b');
    await store.queue('raw', bytes).push(Uint8Array.of(255));
    expect(await json('queue items raw waiting')).toMatchObject([
      { payload: '/w==', encoding: 'base64' },
    ]);

    await fails('delete quorate/ --prefix --yes', 'reserved-key');
    expect(await json('delete quorate --prefix')).toEqual({ prefix: 'quorate', deleted: false });
    expect(await json('queue purge raw --yes')).toEqual({ deleted: 1 });

    for (const line of [
      'purge',
      'purge orders',
      'purge ordres --yes',
      'purge orders running --yes',
      'retry orders',
      'pause ordres',
      'items orders dead',
      'retry orders --all waiting',
      'discard orders id/0 --all failed',
      'discard orders --all failed --limit 1',
    ]) {
      await fails(`queue ${line}`, 'invalid-config');
    }
    await fails('queue cancel orders id/0', 'item-not-found');
    await text('queue retry orders id/0');
    await text('queue cancel orders id/0');
    await text('queue discard orders id/1');
    await fails('queue show orders id/1', 'item-not-found');
    // The retried items fail again, and `retry --all` must not pick them up a second time.
    void queue.work(() => Promise.reject(new Error('again')), { concurrency: 50 });
    expect(await json('queue retry orders --all failed')).toEqual({ changed: 118, runNoStep: 118 });

    const schedule = await idleJob(store);
    await text('schedule run report');
    await until('the manual run', async () => (await store.scheduleHistory('report')).length === 1);
    expect(await text('schedule history report')).toContain('manual');
    expect(await text('schedule')).toContain('0 0 29 2 * (UTC)');
    await fails('schedule delete report', 'lock-taken');
    await schedule.stop();
    await fails('schedule run report', 'job-not-scheduled');
    await text('schedule delete report');
    expect(await json('schedule')).toEqual([]);
  },
);

test('`quorate queue` shows what a run waits for, sends it an event and retries it from a step', async () => {
  const { store, flags } = await deploy('embedded');
  const { text, json, fails } = cli(flags);
  const { orders, carrier } = await sleepingOrder(store);
  const failure = () =>
    until('the order to fail', async () => (await orders.counts()).failed === 1);
  expect(await text('queue show orders o')).toMatch(
    /Waiting for: +event "decision\/0\/.*\/approval"\n +sleep "decision\/0\/late\/deadline" until/,
  );
  await fails('queue send orders o approval ada', 'invalid-config');
  await fails('queue send orders x approval', 'item-not-found');
  expect(await text('queue send orders o aproval')).toContain('not waiting for it');
  expect(await text('queue show orders o')).toMatch(/Unconsumed events: +aproval/);
  expect(await json('queue send orders o approval \ufeff"ada" --idempotency-key k')).toEqual({
    sent: true,
    isAwaited: true,
  });
  await failure();
  await text('queue send orders o approval "bob" --idempotency-key k');
  expect(await text('queue show orders o')).toMatch(
    /would run no step again.*ship .*ship\/ments s\/1/s,
  );
  expect(await text('queue show ship/ments s/1')).toMatch(
    /Invoked by: +orders o\n.*label +step +3 .*failed: the carrier refused/s,
  );

  carrier.isUp = true;
  expect(await text('queue retry orders o')).toContain('no step runs again');
  await failure();
  expect(await text('queue retry orders --all failed')).toContain('in 1 no step runs again');
  await failure();
  await fails('queue retry orders o --from shop', 'invalid-name');
  await fails('queue retry orders --all failed --from ship', 'invalid-config');
  await fails('queue discard orders o --from ship', 'invalid-config');
  await fails('queue retry orders o --keys new', 'invalid-config');
  await fails('queue retry orders o --from ship --keys fresh', 'invalid-config');
  expect(await json('queue retry orders o --from ship')).toEqual({ changed: 1 });
  expect(await orders.result('o')).toEqual(['ada', 'labelled']);
});

test('`quorate queue retry` asks for --keys if the run may have undone a step', async () => {
  const { store, flags } = await deploy('embedded');
  const { text } = cli(flags);
  const keys = await refundedOrder(store);
  await expect(text('queue retry orders o --from charge')).rejects.toThrow(
    /charge, refund. Add --keys new/,
  );
  await text('queue retry orders o --from charge --keys new');
  await store.workflow('orders').result('o');
  expect(new Set(keys).size).toBe(2);
});

test('`quorate queue` lists the states if --all takes the next flag for its value', async () => {
  const { flags } = await deploy('embedded');
  await expect(cli(flags).text('queue retry orders --all --secret-file secret')).rejects.toThrow(
    'unknown state "--secret-file": use one of',
  );
});

test('`quorate queue` lists, pauses and resumes stored schedules', async () => {
  const { store, flags } = await deploy('embedded');
  const { text, json, fails } = cli(flags);
  const { schedules } = store.queue('a/é');
  await schedules.put('ada', 1, { cron: '0 9 * * 1', timeZone: 'Asia/Tokyo' });
  await schedules.put('bob\u001b', 2, { everyMs: 60_000 });
  await store.queue('a').schedules.put('x', 3, { everyMs: 60_000 });
  await text('queue pause a/é ada');
  const listed = await text('queue schedules');
  expect(listed).toMatch(/a\/é +ada +0 9 \* \* 1 \(Asia\/Tokyo\) +paused.*every 60s.*\na +x/s);
  expect(listed).not.toContain('\u001b');
  await text('queue resume a/é ada');
  expect(await json('queue schedules a/é --prefix a')).toMatchObject([
    { id: 'ada', payload: '1', paused: false },
  ]);
  expect(await json('queue schedules --limit 2')).toHaveLength(2);
  await fails('queue pause a/é adda', 'item-not-found');
});

test('`quorate queue` lists tenants by backlog, and shows, pauses, resumes and purges one', async () => {
  const { store, flags } = await deploy('embedded');
  const { text, json, fails } = cli(flags);
  const queue = store.queue('hooks', bytes, { tenants: { concurrency: 5 } });
  const tenants = ['b', 'b', 'b', 'a', 'a', ...Array.from({ length: 150 }, (_, at) => `t${at}`)];
  await queue.pushMany(tenants.map((tenant) => ({ value: Uint8Array.of(49), tenant })));
  await queue.tenant('a').set({ rateLimit: { points: 2, perMs: 500 } });
  expect(await text('queue pause hooks --tenant b')).toContain('3 unfinished items');
  expect(await text('queue tenants hooks --limit 2')).toMatch(
    /\nb +paused +3 .*\na +active +2 .*rateLimit 2\/500ms \(override\), concurrency 5$/,
  );
  expect(await json('queue tenants hooks --limit 999')).toHaveLength(152);
  expect(await text('queue')).toContain('active, 1 held tenant');
  expect(await json('queue items hooks --tenant a')).toMatchObject([
    { tenant: 'a' },
    { tenant: 'a' },
  ]);
  await text('queue resume hooks --tenant b');
  expect(await json('queue show hooks --tenant b')).toMatchObject({ paused: false, size: 3 });
  // None of these may fall back on the whole queue.
  for (const line of [
    'purge hooks --tenant b',
    'purge hooks waiting --tenant b --yes',
    'cancel hooks --all waiting --tenant b',
    'pause hoks --tenant b',
  ])
    await fails(`queue ${line}`, 'invalid-config');
  await expect(text('queue purge hooks --tenant= --yes')).rejects.toThrow();
  expect(await json('queue purge hooks --tenant b --yes')).toEqual({ cancelled: 3 });
  expect(await queue.size()).toBe(152);
});
