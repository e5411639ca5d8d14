/**
 * A replica in `heavy-writes.soak.test.ts`. It applies a fixed sequence of commands as fast as it can, up
 * to the index that its parent sends, and replies with its hashes. It always has a snapshot open.
 */
import { createHash } from 'node:crypto';
import { setImmediate as nextTurn } from 'node:timers/promises';

// This also keeps the process alive while only an I/O thread works.
process.on('disconnect', () => process.exit(1));

/** @param {string} path */
const load = (path) => import(new URL(`../../dist/src/${path}.js`, import.meta.url).href);
const [directory, commits] = process.argv.slice(2);
if (commits === 'thread') {
  const { CallBoard } = await load('platform/io/call-board');
  await (await load('platform/io/leave-pool')).leavePool(new CallBoard());
}
const { NodeStores } = await load('platform/files/node-stores');
const { LayeredStore } = await load('storage/layered-store');
const { Model } = await load('mvcc/model');

const historyLength = 50_000;
const snapshotMs = 30_000;

/** @param {(done: (result: unknown) => void) => void} start */
const ended = (start) =>
  new Promise((resolve, reject) =>
    start((result) => (result instanceof Error ? reject(result) : resolve(result))),
  );

const store = new LayeredStore(await ended((done) => new NodeStores(directory).open('kv', done)));
const model = new Model(store);
let index = store.mark()?.position.index ?? 0;
/** @type {Promise<unknown> | undefined} */
let flushing;

/** Mostly overwrites of 10,000 keys. Some values need pages of their own. @param {number} at */
function commandAt(at) {
  const mixed = Math.imul(at, 0x9e3779b1) >>> 4;
  if (at % 10_000 === 0 && model.revision > historyLength)
    return { type: 'compact', revision: model.revision - historyLength };
  const key = Buffer.from(`k${mixed % (at % 8 === 0 ? 100_000 : 10_000)}`);
  if (at % 13 === 0) return { type: 'delete-range', key, rangeEnd: new Uint8Array(0) };
  const value = new Uint8Array(at % 499 === 0 ? mixed % 40_000 : 256).fill(at);
  return { type: 'put', key, value, lease: 0n };
}

function startFlush() {
  model.save(true);
  const mark = { position: { index, term: 1 }, state: new Uint8Array(0) };
  flushing = ended((done) => store.flush(mark, done)).then(() => {
    flushing = undefined;
  });
}

/** @param {{ range(range: object): Iterable<{ key: Uint8Array, value: Uint8Array }> }} view */
function digest(view) {
  const hash = createHash('sha1');
  for (const { key, value } of view.range({})) hash.update(key).update(value);
  return hash.digest('hex');
}

function openSnapshot() {
  const view = store.snapshot();
  return { view, digest: digest(view), endsAtMs: performance.now() + snapshotMs };
}

let snapshot = openSnapshot();

function renewSnapshot() {
  if (digest(snapshot.view) !== snapshot.digest) throw new Error('an open snapshot has changed');
  snapshot.view.close();
  snapshot = openSnapshot();
}

process.on('message', async (/** @type {number} */ target) => {
  while (index < target) {
    for (let left = 500; left > 0 && index < target; left--) model.apply(commandAt(++index));
    model.compactionStep(1_000);
    store.checkHealth();
    if (store.pressure() === 'full') await flushing;
    if (flushing === undefined && store.pressure() !== 'little') startFlush();
    if (performance.now() > snapshot.endsAtMs) renewSnapshot();
    await nextTurn();
  }
  while (model.compactionStep(1_000));
  model.save(true);
  process.send?.({ hash: model.hash, revision: model.revision, keys: digestOfKeys() });
});
process.send?.('ready');

/** Replicas count their keys in different buckets, so only the index and the history must be equal. */
function digestOfKeys() {
  /** @param {number} prefix */
  const rows = (prefix) => ({
    range: () => store.range({ from: Uint8Array.of(prefix), to: Uint8Array.of(prefix + 1) }),
  });
  return [0x10, 0xf0].map((prefix) => digest(rows(prefix)));
}
