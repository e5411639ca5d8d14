/** A connected instance that keeps running while its cluster is restored or recreated. */
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Server } from 'socket.io';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connect } from '../../../src/client.ts';
import { backupFile, restoreMember } from '../../../src/index.ts';
import { silentLogger as logger } from '../../../src/ports/logger.ts';
import { createAdapter } from '../../../src/socket.io.ts';
import { connectStore, openStore, text } from '../../../src/store.ts';
import { freePort } from '../../processes/ports.ts';
import { patienceMs } from '../../processes/waiting.ts';

const freeAddress = async (): Promise<string> => `127.0.0.1:${await freePort()}`;

it.for([
  ['restored', {}],
  ['recreated', undefined],
] as const)(
  'watches, subscriptions, result() and settings notice that the cluster was %s',
  async ([, flags]) => {
    const dir = mkdtempSync(join(tmpdir(), 'quorate-restored-'));
    const options = { name: 'a', listen: await freeAddress(), logger };
    let member = await openStore({ ...options, dataDir: join(dir, 'first') });
    const store = connectStore({ client: connect({ endpoints: [options.listen] }), logger });
    onTestFinished(async () => {
      await store.close();
      await member.close();
      rmSync(dir, { recursive: true, force: true });
    });
    const setting = await store.setting('s', text, { initial: 'initial' });
    await store.put('kept', '');
    const from = backupFile(join(dir, 'backup'));
    await from.write(member.backup());
    const [changes, messages] = [store.watch({ key: 'k' }), store.topic('t').subscribe()];
    await setting.set('lost');
    await store.put('k', 'lost');
    await store.topic('t').publish('lost');
    const id = await store.queue('q').push('lost');
    await Promise.all([changes.next(), messages.next()]);
    const waits = [changes.next(), messages.next(), store.queue('q').result(id)];
    const codes = Promise.all(waits.map((wait) => wait.catch(({ code }) => code)));
    await member.close();

    const dataDir = join(dir, 'second');
    if (flags !== undefined) await restoreMember({ from, name: 'a', dataDir, ...flags });
    member = await openStore({ ...options, dataDir });
    const writes = Array.from({ length: 9 }, () => [
      member.put('k', 'new'),
      member.topic('t').publish('new'),
    ]);
    await Promise.all(writes.flat());
    expect(await codes).toEqual(['compacted', 'out-of-range', 'item-not-found']);
    await expect.poll(() => setting.value, { timeout: patienceMs }).toBe('initial');
  },
);

/** A connected store, and a member that `restore()` rewinds to the time of `backUp()`. */
async function restorable() {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-restored-'));
  const options = { name: 'a', listen: await freeAddress(), logger };
  const from = backupFile(join(dir, 'backup'));
  const client = connect({ endpoints: [options.listen] });
  const t = {
    member: await openStore({ ...options, dataDir: join(dir, 'first') }),
    store: connectStore({ client, logger, sessionTtlMs: 8_000 }),
    backUp: (): Promise<unknown> => from.write(t.member.backup()),
    async restore(): Promise<void> {
      await t.member.close();
      const dataDir = join(dir, 'second');
      await restoreMember({ from, name: 'a', dataDir });
      t.member = await openStore({ ...options, dataDir });
    },
  };
  onTestFinished(async () => {
    await t.store.close();
    await t.member.close();
    rmSync(dir, { recursive: true, force: true });
  });
  return t;
}

it("ends a client's session when a restore rolls back its locks, so that they are freed", async () => {
  const t = await restorable();
  await t.store.lock('released', t.backUp);
  const seen = new Set<string>();
  const holder = t.store.lock('held', ({ signal }) => {
    seen.add('held');
    return once(signal, 'abort');
  });
  holder.catch(({ code }) => seen.add(code));
  await expect.poll(() => [...seen], { timeout: patienceMs }).toEqual(['held']);
  t.store.lock('held', () => seen.add('waiter ran')).catch(() => {});
  const contenders = async (): Promise<number> => {
    let count = 0;
    for await (const _ of t.member.entries({ prefix: 'quorate/lock/held/' })) count++;
    return count;
  };
  await expect.poll(contenders, { timeout: patienceMs }).toBe(2);
  await t.restore();
  t.member.lock('released', () => seen.add('freed')).catch(() => {});
  await expect
    .poll(() => [...seen].sort(), { timeout: patienceMs })
    .toEqual(['freed', 'held', 'lock-lost', 'waiter ran']);
});

it('delivers Socket.IO events after a restore', async () => {
  const t = await restorable();
  const [receiver, sender] = [0, 1].map(() => new Server({ adapter: createAdapter(t.store) }));
  const seen: string[] = [];
  receiver!.on('event', (value) => seen.push(value));
  for (const io of [receiver!, sender!]) {
    io.of('/').adapter.on('error', () => {});
    onTestFinished(() => io.of('/').adapter.close());
  }
  const deliver = (value: string) =>
    expect
      .poll(() => sender!.serverSideEmit('event', value) && seen, {
        interval: 200,
        timeout: patienceMs,
      })
      .toContain(value);
  await deliver('kept');
  await t.backUp();
  for (let count = 0; count < 5; count++) await deliver(`lost ${count}`);
  await t.restore();
  await deliver('new');
  seen.length = 0;
  sender!.serverSideEmit('event', 'last');
  await expect
    .poll(() => seen.filter((value) => value !== 'new'), { timeout: patienceMs })
    .toEqual(['last']);
});

it('counts downtime towards TTLs after a restart, and after a restore unless it keeps the time', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'quorate-restored-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const open = (name: string) => openStore({ name: 'a', dataDir: join(dir, name) });
  const first = await open('original');
  await first.put('code', '1234', { ttlMs: 3_600_000 });
  await writeFile(join(dir, 'backup'), first.backup());
  await first.close();

  vi.useFakeTimers({ toFake: ['Date'], now: Date.now() + 7_200_000, shouldAdvanceTime: true });
  onTestFinished(() => void vi.useRealTimers());
  const from = backupFile(join(dir, 'backup'));
  await restoreMember({ from, name: 'a', dataDir: join(dir, 'restored') });
  await restoreMember({ from, name: 'a', dataDir: join(dir, 'kept'), keepTime: true });
  for (const [name, value] of [
    ['original', undefined],
    ['restored', undefined],
    ['kept', '1234'],
  ] as const) {
    const store = await open(name);
    await store.put('other', 'value');
    const found = await store.get('code').finally(() => store.close());
    expect(found, name).toBe(value);
  }
});
