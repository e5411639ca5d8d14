/** A replica of the latest release and a current one share a machine, on a server of either. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { latin1 } from '../../src/base/latin1.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import * as currentServer from '../../src/server.ts';
import * as current from '../../src/store.ts';
import { startServer } from '../etcd/in-process-server.ts';
import { patientStore } from '../processes/waiting.ts';
import { latestRelease, releasedCheckout } from './released.ts';

async function openReplica(library: typeof current, endpoints: string) {
  const store = library.connectStore({ ...patientStore, endpoints, logger: silentLogger });
  onTestFinished(() => store.close());
  const definition = library.machine({
    state: { cents: library.map<string, number>() },
    commands: {
      credit({ cents }, user: string) {
        if (user === 'eve') throw new library.Refusal('blocked', 'no', { details: { user } });
        return cents.set(user, (cents.get(user) ?? 0) + 100).get(user);
      },
    },
    queries: { cents: ({ cents }, user: string) => cents.get(user) },
  });
  const open = () => store.machine('wallets', definition);
  return { store, open, wallets: await open() };
}

test.for(['the latest release', 'this release'])(
  'they share keys and changes on a server of %s',
  async (release, context) => {
    const checkout = await releasedCheckout(context, latestRelease);
    const load = (name: string) => import(join(checkout, `dist/src/${name}.js`));
    const { server, endpoint, stop } = await startServer(
      [],
      {},
      release === 'the latest release' ? await load('server') : currentServer,
    );
    onTestFinished(stop);
    const [old, now] = [
      await openReplica(await load('store'), endpoint),
      await openReplica(current, endpoint),
    ];
    const credit = ({ wallets }: typeof old, user: string, idempotencyKey: string) =>
      wallets.commands
        .credit(user, { idempotencyKey })
        .catch(({ code, details }) => [code, details.user]);
    const stored = async (key: string) => {
      const { kvs } = await server.kv.range(
        currentServer.rangeRequest('quorate/machine/', { prefix: true }),
      );
      return kvs.find(
        (kv) =>
          latin1(kv.key).endsWith(`/result/credit/${key}`) && !latin1(kv.key).includes('/call/'),
      )!;
    };
    const view = now.wallets.live.cents('ada');
    expect((await view.next()).value).toBeUndefined();

    // Each reads the other's outcomes, which have the same bytes.
    for (const [first, second, user] of [
      [old, now, 'ada'],
      [now, old, 'bob'],
    ] as const) {
      for (const replica of [first, second]) {
        expect(await credit(replica, user, user)).toBe(100);
        expect(await credit(replica, 'eve', `no-${user}`)).toEqual(['blocked', 'eve']);
      }
    }
    for (const prefix of ['', 'no-'])
      expect((await stored(`${prefix}bob`)).value).toEqual((await stored(`${prefix}ada`)).value);
    expect((await view.next()).value).toBe(100);
    for (const key of ['ada', 'bob'])
      expect(await credit(now, 'other', key)).toEqual(['invalid-input', undefined]);

    // A job that began under 0.8 may vary its input, but not one that began under this release.
    const lenient = await import(
      join(await releasedCheckout(context, '5f9d711c'), 'dist/src/store.js')
    );
    const older = await openReplica(lenient, endpoint);
    const varying = now.store.queue<boolean>('varying');
    void varying.work(async (isOld, { id }) => [
      await credit(isOld ? older : now, `${id}-1`, id),
      await credit(now, `${id}-2`, id),
    ]);
    expect(await varying.result(await varying.push(true))).toEqual([100, 100]);
    expect(await varying.result(await varying.push(false))).toEqual([100, ['invalid-input', null]]);

    await older.store.close();

    // A job's key goes from the latest release to this one, which holds and shortens it, and back.
    await credit(old, 'joe', 'job');
    const written = await stored('job');
    let held = written;
    const jobs = now.store.queue('jobs');
    void jobs.work(async (_, { id }) => {
      const results = [await credit(now, 'joe', id), await credit(old, 'joe', id)];
      held = await stored(id);
      return results;
    });
    expect(await jobs.result(await jobs.push(null, { id: 'job' }))).toEqual([100, 100]);
    expect(held.modRevision).toBeGreaterThan(written.modRevision);
    await expect
      .poll(async () => (await stored('job')).modRevision, { timeout: 20_000 })
      .toBeGreaterThan(held.modRevision);
    await old.wallets.close();
    old.wallets = await old.open();
    expect(await credit(old, 'joe', 'job')).toBe(100);

    await Promise.all(
      [old, now].flatMap((replica, at) =>
        Array.from({ length: 20 }, (_, n) => credit(replica, 'hot', `${at}:${n}`)),
      ),
    );
    expect(await old.wallets.queries.cents('hot')).toBe(4_000);
    await old.store.deleteMachine('wallets');
    expect((await view.next()).value).toBeUndefined();
    expect(
      (await server.kv.range(currentServer.rangeRequest('quorate/machine/', { prefix: true }))).kvs,
    ).toEqual([]);
  },
);

test('the first open of the state of 0.8 only records its shape, which that release ignores', async (context) => {
  const checkout = await releasedCheckout(context, '5f9d711c');
  const old: typeof current = await import(join(checkout, 'dist/src/store.js'));
  const { endpoint: endpoints, stop } = await startServer([], {}, currentServer);
  onTestFinished(stop);
  const open = async (library: typeof current, fields: string[], roles: object) => {
    const store = library.connectStore({ ...patientStore, endpoints, logger: silentLogger });
    onTestFinished(() => store.close());
    const run = (state: unknown, code: string) => new Function('state', code)(state);
    const state = { ...Object.fromEntries(fields.map((name) => [name, library.map()])), roles };
    return (await store.machine('m', library.machine({ state, commands: { run } }))).commands.run;
  };
  const first = await open(old, ['seats', 'unused'], { admin: true });
  await first('state.seats.set(7, 1); state.unused.set(7, 1); delete state.roles.admin');
  const upgraded = await open(current, ['seats', 'empty'], { admin: true });
  expect(await upgraded('return state.roles')).toEqual({});
  await expect(open(current, ['bookings', 'unused'], {})).rejects.toMatchObject({
    code: 'wrong-machine',
  });
  // A field that is added during a rollback is not new afterwards.
  const rolledBack = await open(old, ['seats', 'notes'], { admin: true });
  expect(await rolledBack('state.notes.set(7, 1); return state.seats.size')).toBe(1);
  const again = await open(current, ['seats', 'notes'], { admin: true, guest: true });
  expect(await again('return state.roles')).toEqual({ guest: true });
});
