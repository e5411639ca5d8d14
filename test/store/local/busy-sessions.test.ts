/** Local sessions that most requests change are read from the store, except in an outage. */
import { expect, it } from 'vitest';
import { numbers } from '../support/rig.ts';
import { begin, type Data, sessionSite } from '../support/session-flows.ts';

const add = (data: Data) => (data.count = Number(data.count ?? 0) + 1);
const read = (data: Data) => data.count;

async function loggedIn({ reads }: { readonly reads: number }) {
  const site = await sessionSite('local', { findsBusy: true });
  await site.send(1, add);
  await site.pass(1_000);
  for (const _ of numbers(reads)) await site.send(0, read);
  return site;
}

it('a process whose requests all change their session never saves from a stale copy', async () => {
  const site = await loggedIn({ reads: 0 });
  for (const round of numbers(3)) {
    site.lag(true);
    await site.send(1, add, { isForwarded: true });
    expect(await site.send(0, add)).toBe(3 + 2 * round);
    site.lag(false);
    await site.pass(1_000);
  }
});

it('a process that mostly reads asks the store only for a session that is saved all the time', async () => {
  const site = await loggedIn({ reads: 20 });
  expect(site.sent('get')).toBe(1);
  for (const _ of numbers(3)) await site.send(1, add);
  site.lag(true);
  await site.send(1, add, { isForwarded: true });
  expect(await site.send(0, add)).toBe(6);
  site.lag(false);
  await site.pass(1_000);
  for (const _ of numbers(3)) await site.send(0, read);
  const asked = site.sent('get');
  expect([await site.send(0, read), site.sent('get')]).toEqual([6, asked]);
});

it('after two saves have collided, sessions with that field are read from the store for a while', async () => {
  const site = await loggedIn({ reads: 20 });
  const resume = await begin(site, 0, add);
  await site.send(1, add);
  await resume();
  for (const _ of numbers(20)) await site.send(0, read);
  site.lag(true);
  await site.send(1, add, { isForwarded: true });
  expect(await site.send(0, add)).toBe(4);
  site.lag(false);
  await site.pass(1_000);
  for (const _ of numbers(180)) await site.send(0, read);
  const asked = site.sent('get');
  expect([await site.send(0, read), site.sent('get')]).toEqual([4, asked]);
});

it('in an outage, one read waits briefly, and all are answered from the copy', async () => {
  const site = await loggedIn({ reads: 0 });
  for (const _ of numbers(5)) await site.send(0, add);
  await site.pass(1_000);
  const asked = site.sent('get');
  site.inject('get', (send) => site.sleep(30_000).then(send), 99);
  site.cluster.setConnected(site.store, false);
  const first = site.send(0, read);
  await expect.poll(() => site.sent('get')).toBe(asked + 1);
  await site.pass(400);
  expect([await first, await site.send(0, read), site.sent('get')]).toEqual([6, 6, asked + 1]);
});
