/** When the copy of an event does not fit or is denied, its send takes more writes, waits or is rejected. */
import { expect, it } from 'vitest';
import { machine, type Writes } from '../../../src/store.ts';
import { once, sendAgain, setUp, writers } from '../support/copies-rig.ts';
import { failing, numbers, rejects } from '../support/rig.ts';

it('a write that has no room for its copies makes them first, and deletes those of a run that conflicts', async () => {
  const t = setUp(once);
  let runs = 0;
  await t.store.transaction(async (tx) => {
    await tx.get('key');
    if (runs++ === 0) await t.other.put('key', 'changed');
    tx.push(t.flow, 'x'.repeat(2_000_000), { id: 'a', ifExists: 'replace-finished' });
    for (const event of numbers(3)) tx.send(t.flow, 'a', 'e', event);
  });
  await t.pass(2_000);
  const copies = (await t.copies()).map((each) => [
    each.event,
    each.unconfirmed,
    each.start.length,
  ]);
  expect([runs, t.booked, ...copies]).toEqual([2, [0], [1, true, 2_000_002], [2, true, 2_000_002]]);
});

it('a copy that has no room for the payload keeps the event', async () => {
  const t = setUp();
  await t.store.transaction((tx) => {
    tx.push(t.flow, '"'.repeat(2_000_000), { id: 'a', ifExists: 'replace-finished' });
    tx.send(t.flow, 'a', 'e', 1);
  });
  expect(await t.copies()).toEqual([
    { id: 'a', name: 'e', event: 1, position: 0, unconfirmed: true },
  ]);
});

it('an event that fills the inbox exactly is accepted and copied, and a further one is neither', async () => {
  const t = setUp();
  for (const shorter of [25, 25, 25, 25, 25, 25, 25, 0])
    await t.send('x'.repeat(2 ** 18 - 'e""'.length - shorter));
  await rejects(t.send(1), 'step-limit');
  expect((await t.copies()).length).toBe(8);
});

it('a write that fits only without its tags keeps the copies that it had written first', async () => {
  const t = setUp();
  const events = numbers(250);
  t.inject('write', failing('request-too-large'));
  t.inject('write', (send) => send(), events.length);
  t.inject('write', failing('step-limit'));
  await t.store.transaction((tx) => {
    tx.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
    for (const event of events) tx.send(t.flow, 'a', 'e', event);
  });
  await t.pass(100);
  expect((await t.copies()).length).toBe(events.length);
});

it('the copies of one write repeat its payload only up to a sixteenth of the quota', async () => {
  const t = setUp(undefined, { quotaBytes: 1_000_000 });
  await t.store.transaction((tx) => {
    for (const id of ['a', 'b']) {
      tx.push(t.flow, 'x'.repeat(20_000), { id, ifExists: 'replace-finished' });
      for (const event of numbers(50)) tx.send(t.flow, id, 'e', event);
    }
  });
  const copies = await t.copies();
  const withStart = copies.filter(({ start }) => start !== undefined).map(({ id }) => id);
  expect([copies.length, withStart.sort()]).toEqual([100, ['a', 'a', 'a', 'a', 'b']]);
});

it('a denied write names the copies of each of its workflows', async () => {
  const t = setUp();
  t.inject('write', failing('access-denied'));
  const sending = t.store.transaction((tx) => {
    for (const flow of [t.flow, t.store.workflow('v')]) {
      tx.push(flow, null, { id: 'a', ifExists: 'replace-finished' });
      tx.send(flow, 'a', 'e', 1);
    }
  });
  await rejects(sending, 'access-denied', 'quorate/unhandled/w/', 'quorate/unhandled/v/');
});

it('needs no permission for copies as soon as release 0.7 is active', async () => {
  const t = setUp();
  await t.store.get('key');
  t.inject('write', () => {
    t.endWindow();
    return failing('access-denied')();
  });
  await t.send(1);
  expect([(await t.flow.get('ü/a'))?.events?.length, await t.copied()]).toEqual([1, []]);
});

it('a write whose copies are denied applies nothing, and names the permission', async () => {
  const t = setUp();
  t.inject('write', failing('access-denied'));
  const error = await rejects(
    t.send(1),
    'access-denied',
    'readwrite on the prefix quorate/unhandled/w/',
  );
  expect([error.maybeApplied, await t.flow.get('ü/a')]).toEqual([false, undefined]);
  await t.send(2);
  expect(await t.copied()).toEqual([2]);
});

it.each(['request-too-large', 'message-too-large'] as const)(
  'an event whose copy fits into no request is rejected with %s',
  async (code) => {
    const t = setUp();
    // With and without a tag: the whole write, the copy alone, and the copy without the payload.
    t.inject('write', failing(code), 6);
    await rejects(t.send(1), code);
    expect([await t.flow.get('ü/a'), await t.copied()]).toEqual([undefined, []]);
  },
);

it('in a full store, a completion that has no room for its copies waits for space', async () => {
  const t = setUp();
  const jobs = t.store.queue('jobs');
  let runs = 0;
  void jobs.work((_, { writes }) => {
    runs++;
    t.cluster.setFull(true);
    writes.push(t.flow, 'x'.repeat(2_000_000), { id: 'a', ifExists: 'replace-finished' });
    for (const event of numbers(3)) writes.send(t.flow, 'a', 'e', event);
  });
  await jobs.push(null);
  await t.pass(10_000);
  expect((await t.flow.get('a'))?.state).toBeUndefined();
  t.cluster.setFull(false);
  await t.pass(60_000);
  expect([runs, (await t.flow.get('a'))?.events?.length]).toEqual([1, 3]);
  expect((await t.copied()).sort()).toEqual([0, 1, 2]);
});

/** Sends events of a hundredth of the quota, which nothing reads, until one is rejected. */
async function fillWithCopies() {
  const t = setUp(undefined, { quotaBytes: 1_000_000 });
  let accepted = 0;
  const fill = async () => {
    for (; accepted < 100; accepted++) await t.send('x'.repeat(10_000));
  };
  await rejects(fill(), 'no-space', 'quorate/unhandled/w/');
  const deleteCopies = () => t.store.deleteAll({ prefix: 'quorate/unhandled/w/' });
  return { ...t, accepted, deleteCopies };
}

it('warns about many copies, and rejects sends at half of the quota until some are deleted', async () => {
  const t = await fillWithCopies();
  expect(t.accepted).toBeGreaterThan(45);
  expect(t.accepted).toBeLessThan(55);
  expect((await t.copies()).length).toBe(t.accepted);
  expect((await t.flow.get('ü/a'))?.events?.length).toBe(t.accepted);
  expect(t.cluster.lines.filter(({ text }) => text.includes('a sixteenth')).length).toBe(1);
  await t.deleteCopies();
  await t.pass(3_000);
  await t.send(1);
  expect(await t.copied()).toEqual([1]);
});

it("the manual's recipe, and the window's end, let sends through that the copies had no space for", async () => {
  const t = await fillWithCopies();
  await t.flow.purge('waiting');
  await t.flow.push(null, { id: 'ü/a' });
  await sendAgain(t.store, 'w');
  expect((await t.flow.get('ü/a'))?.events?.length).toBe(t.accepted);
  t.endWindow();
  await t.send(1);
  expect((await t.flow.get('ü/a'))?.events?.at(-1)).toMatchObject({ value: 1 });
});

const handlers = writers.filter(([name]) => name !== 'a machine');

it.each(handlers)('%s runs once, although its copies wait for space', async (_, write) => {
  const t = await fillWithCopies();
  let runs = 0;
  const written = write(t.store, (writes) => {
    runs++;
    writes.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
    writes.send(t.flow, 'a', 'e', 1);
  });
  await t.pass(120_000);
  expect(await t.flow.get('a')).toBeUndefined();
  await t.deleteCopies();
  await t.within(60_000, Promise.resolve(written));
  expect([runs, (await t.flow.get('a'))?.events?.length, await t.copied()]).toEqual([1, 1, [1]]);
});

it("a machine's command fails alone if its copy has no space", async () => {
  const t = await fillWithCopies();
  const commands = {
    add(state: { count: number }, sends: boolean, { writes }: { writes: Writes<string> }) {
      state.count++;
      if (!sends) return;
      writes.push(t.flow, null, { id: 'a', ifExists: 'replace-finished' });
      writes.send(t.flow, 'a', 'e', 1);
    },
  };
  const counter = await t.store.machine('m', machine({ state: { count: 0 }, commands }));
  const calls = [false, true, false].map((sends) => counter.commands.add(sends));
  const outcomes = calls.map((call) => call.catch(({ code }) => code));
  expect(await t.within(1_000, Promise.all(outcomes))).toEqual([undefined, 'no-space', undefined]);
});

it("a large copy does not make the other senders' small ones count as large", async () => {
  const t = setUp(undefined, { quotaBytes: 1_000_000 });
  for (const at of numbers(20)) await t.other.put(`quorate/unhandled/w/${at}`, '{}');
  await t.send('x'.repeat(100_000));
  for (const event of numbers(3)) await t.send(event);
  expect((await t.flow.get('ü/a'))?.events?.length).toBe(4);
});

it('large events that were handled do not make the remaining small copies count as large', async () => {
  const t = setUp(once, { quotaBytes: 1_000_000 });
  for (const _ of numbers(12)) {
    await t.send('x'.repeat(100_000));
    for (const event of numbers(2)) await t.send(event);
    await t.pass(2_000);
  }
  expect([t.booked.length, (await t.copies()).length]).toEqual([12, 24]);
});
