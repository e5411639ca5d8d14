/** Deleted data and plain text leave the bucket of a quiet store, and nothing restorable goes with them. */
import { expect, test } from 'vitest';
import { machine, map, type Store } from '../../../src/store.ts';
import { ClusterWorld } from '../rigs/cluster-world.ts';

const historyMs = 10_000;
const retentionMs = 20_000;
const boundMs = 1.1 * historyMs + 1.3 * retentionMs + 3_000;
const options = { historyMs, cluster: { retentionMs } };
const value = 'the-address-of-a-deleted-user';

const keysOf = ({ bucket }: ClusterWorld, kind: string) =>
  [...bucket.memory.objects.keys()].filter((key) => key.includes(`/${kind}/`)).sort();
const copies = ({ bucket }: ClusterWorld) =>
  [...bucket.memory.objects].filter(([, { bytes }]) => Buffer.from(bytes).includes(value)).length;

async function started(given: object = options) {
  const cluster = new ClusterWorld();
  const replica = cluster.start(given);
  const store = await cluster.run(replica.opened);
  await cluster.run(store.flush(() => store.put('kept', 'yes')));
  return { cluster, replica, store };
}

async function withDeleted() {
  const running = await started();
  const { cluster, store } = running;
  await cluster.run(store.flush(() => store.put('user', value)));
  await cluster.run(store.flush(() => store.delete('user')));
  expect(copies(cluster)).toBe(1);
  return running;
}

const users = machine({
  state: { all: map<string, string>() },
  commands: {
    add: ({ all }, address: string) => void all.set('user', address),
    remove: ({ all }) => void all.delete('user'),
  },
});

test.each<[string, (store: Store, cluster: ClusterWorld) => Promise<unknown>]>([
  ['deleted value', (store) => store.put('user', value).then(() => store.delete('user'))],
  ['overwritten value', (store) => store.put('user', value).then(() => store.put('user', ''))],
  [
    'expired value',
    (store, cluster) => store.put('user', value, { ttlMs: 9_000 }).then(() => cluster.sleep(9_000)),
  ],
  [
    'finished job',
    async (store, cluster) => {
      const queue = store.queue<string>('mail', undefined, { keepCompleted: { ageMs: 9_000 } });
      queue.work(async (address) => address);
      await queue.push(value);
      await cluster.sleep(9_500);
    },
  ],
  [
    "machine's deleted entry",
    async (store) => {
      const { commands } = await store.machine('users', users);
      await commands.add(value);
      await commands.remove();
    },
  ],
])('the %s leaves the bucket, and then the uploads end', async (_, write) => {
  const { cluster, store } = await started();
  await cluster.run(write(store, cluster).then(() => store.flush(() => {})));
  expect(copies(cluster)).toBeGreaterThan(0);
  await cluster.until(() => copies(cluster) === 0, boundMs);
  await cluster.pass(historyMs);
  const snapshot = keysOf(cluster, 'snapshots').at(-1);
  await cluster.pass(2 * retentionMs);
  expect(keysOf(cluster, 'snapshots')).toEqual([snapshot]);
});

test('the whole retention period stays restorable', async () => {
  const { cluster, replica, store } = await started();
  await cluster.run(store.put('user', value));
  await cluster.pass(2 * retentionMs);
  const atMs = replica.ports!.clock.wallMs();
  await cluster.pass(100);
  await cluster.run(store.delete('user'));
  await cluster.pass(retentionMs - 2_000);
  await cluster.run(cluster.stop(replica));
  await cluster.run(cluster.restore({ atMs }));
  expect(await cluster.run(cluster.start().opened.then((next) => next.get('user')))).toBe(value);
});

test('plain text leaves the bucket once a key is set, and the status says so', async () => {
  const { cluster, replica, store } = await started();
  await cluster.run(store.flush(() => store.put('user', value)));
  expect(await cluster.status()).toMatchObject({ isBackupEncrypted: false });
  await cluster.scaleUp(1, { cluster: { retentionMs, encryptionKey: 'key' } });
  await cluster.run(cluster.stop(replica));
  await cluster.until(() => copies(cluster) === 0, 1.1 * retentionMs + 5_000);
  await cluster.pass(200);
  expect(await cluster.status()).toMatchObject({ isBackupEncrypted: true });
  const plain = [...cluster.bucket.memory.objects].filter(
    // An empty key id follows the object's name.
    ([key, { bytes }]) => key.startsWith('archive/') && Buffer.from(bytes).includes(`${key}\0`),
  );
  expect(plain).toEqual([]);
});

test('no coordinator has to live for long', async () => {
  const { cluster } = await withDeleted();
  for (const untilMs = cluster.world.nowMs + boundMs + 5_000; cluster.world.nowMs < untilMs;) {
    const [old] = cluster.running;
    await cluster.scaleUp(1, options);
    await cluster.run(cluster.stop(old!));
    await cluster.pass(2_000);
  }
  expect(copies(cluster)).toBe(0);
});

test('a store that runs only for moments gets there too', async () => {
  const { cluster, replica } = await withDeleted();
  await cluster.run(cluster.stop(replica));
  for (let run = 0; run < 3; run++) {
    await cluster.pass(boundMs);
    const [next] = await cluster.scaleUp(1, options);
    await cluster.run(cluster.stop(next!));
  }
  expect(copies(cluster)).toBe(0);
});

test('a restore does not start the period again', async () => {
  const { cluster, replica } = await withDeleted();
  const untilMs = cluster.world.nowMs + boundMs;
  await cluster.pass(historyMs + 0.8 * retentionMs);
  cluster.kill(replica);
  await cluster.run(cluster.restore({ force: true }));
  await cluster.scaleUp(1, options);
  await cluster.until(() => copies(cluster) === 0, untilMs - cluster.world.nowMs);
  expect(cluster.record!.formerArchives).toHaveLength(1);
});

test('a corrupt snapshot replaces nothing, and is replaced itself', async () => {
  const { cluster } = await withDeleted();
  const first = keysOf(cluster, 'snapshots')[0];
  await cluster.pass(1.5 * historyMs);
  for (const key of keysOf(cluster, 'parts').slice(1))
    cluster.bucket.memory.objects.get(key)!.bytes[100]! ^= 1;
  await cluster.pass(1.3 * retentionMs);
  expect(keysOf(cluster, 'snapshots')).toContain(first);
  expect(cluster.lines).toContainEqual(expect.stringContaining('is damaged; keeping the older'));
  await cluster.until(() => copies(cluster) === 0, 1.3 * retentionMs);
});
