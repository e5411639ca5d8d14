/**
 * Release 0.7 and this build apply the same random history on LMDB. Their results, hashes and stored bytes
 * must be equal, although they restart from each other's directories and restore each other's snapshots.
 */

import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { SeededRandom } from '../../src/base/seeded-random.ts';
import type { KvCommand } from '../../src/mvcc/command.ts';
import { headsMax } from '../../src/mvcc/heads.ts';
import { Model } from '../../src/mvcc/model.ts';
import { NodeStores } from '../../src/platform/files/node-stores.ts';
import { LayeredStore } from '../../src/storage/layered-store.ts';
import { StateRestore, streamState } from '../../src/storage/state-stream.ts';
import { bytes, get } from '../mvcc/requests.ts';
import { commitOnThreads } from '../ports/commit-threads.ts';
import { sized } from '../soak/sized.ts';
import { releasedCheckout } from './released.ts';

const current = { Model, NodeStores, LayeredStore, StateRestore, streamState };
type Build = typeof current;
const files = [
  'mvcc/model.js',
  'platform/files/node-stores.js',
  'storage/layered-store.js',
  'storage/state-stream.js',
];

const ended = <Value>(start: (done: (result: Value | Error) => void) => void): Promise<Value> =>
  new Promise((resolve, reject) =>
    start((result) => (result instanceof Error ? reject(result) : resolve(result))),
  );

class Replica {
  readonly build: Build;
  directory = '';
  store!: LayeredStore;
  model!: Model;
  flushed: Promise<unknown> = Promise.resolve();

  constructor(build: Build) {
    this.build = build;
  }

  async open(directory: string): Promise<void> {
    const { NodeStores, LayeredStore, Model } = this.build;
    this.directory = directory;
    this.store = new LayeredStore(
      await ended((done) => new NodeStores(directory).open('kv', done)),
    );
    this.model = new Model(this.store);
  }

  /** Resolves when the flush has started, so that commands overlap with it. */
  async startFlush(index: number): Promise<void> {
    await this.flushed;
    this.model.save(true);
    const mark = { position: { index, term: 1 }, state: new Uint8Array(0) };
    this.flushed = ended((done) => this.store.flush(mark, done));
  }

  async close(): Promise<void> {
    await this.flushed;
    await ended((done) => this.store.close(done));
  }

  async restore(chunks: readonly Uint8Array[]): Promise<void> {
    await this.flushed;
    const restore = new this.build.StateRestore(this.store);
    for (const chunk of chunks) {
      restore.chunk(chunk);
      await ended((done) => restore.drain(done));
    }
    restore.finish();
    this.model.reload();
  }

  snapshot(): Iterable<Uint8Array> {
    this.model.save(true);
    const chunks = this.build.streamState(this.store);
    return { [Symbol.iterator]: () => chunks };
  }
}

function digest(chunks: Iterable<Uint8Array>): string {
  const hash = createHash('sha1');
  for (const chunk of chunks) hash.update(chunk);
  return hash.digest('hex');
}

/** The result as text, or the error's code. */
function outcomeOf(action: () => unknown): string {
  try {
    return JSON.stringify(action(), (_name, value) => {
      if (value instanceof Uint8Array) return Buffer.from(value).toString('latin1');
      return typeof value === 'bigint' ? `${value}` : value;
    });
  } catch (error) {
    const { code } = error as { code?: string };
    if (code === undefined || code === 'store-damaged') throw error;
    return code;
  }
}

/** Most keys are written often, so that their histories get deep. Some are too long for a head. */
function actionOf(random: SeededRandom, revision: number): (model: Model) => unknown {
  const below = (count: number) => random.below(count);
  const keyOf = (at: number) => bytes(`k${at}`.padEnd(at % 50 === 7 ? 300 : 0, '.'));
  const key = keyOf(below(below(4) === 0 ? 2_000 : 20));
  const none = new Uint8Array(0);
  const value = new Uint8Array(below(200) === 0 ? 9_000 : below(400)).fill(below(256));
  const lease = below(10) === 0 ? BigInt(1 + below(4)) : 0n;
  const put = { type: 'put', key, value, lease, prevKv: below(8) === 0 };
  const rangeEnd = below(20) === 0 ? Uint8Array.of(...key, 255) : none;
  const remove = { type: 'delete-range', key, rangeEnd, prevKv: true };
  const read = get(`k${below(30)}`, {
    end: 'l',
    limit: 5,
    revision: revision - below(3) * below(900),
  });
  const apply = (command: object) => (model: Model) => {
    const { outcome, events } = model.apply(command as KvCommand);
    return [outcome, Array.from(events, ({ type, kv, prevKv }) => [type, kv, prevKv?.version])];
  };
  const kind = below(1_000);
  if (kind < 750) return apply(put);
  if (kind < 820) return apply(remove);
  if (kind < 870) return apply({ type: 'txn', compare: [], success: [put, read], failure: [] });
  if (kind < 970) return (model) => model.range(read);
  if (kind < 990) return apply({ type: 'lease-grant', id: BigInt(1 + below(4)), ttlSeconds: 9 });
  if (kind < 993) return apply({ type: 'lease-revoke', id: BigInt(1 + below(4)) });
  if (kind < 995) return apply({ type: 'compact', revision: revision - below(1_500) });
  return (model) => model.compactionStep(400);
}

/** Overwrites more keys than there are heads, and deletes them in a staged write. */
function burst(model: Model): void {
  const keys = Array.from({ length: headsMax + 500 }, (_, at) => bytes(`m${at}`));
  for (const _ of [1, 2]) model.change(keys.map((key) => ({ key, value: key, lease: 0n })));
  const command: KvCommand = {
    type: 'delete-range',
    key: bytes('m1'),
    rangeEnd: bytes('m3'),
    prevKv: false,
  };
  while (model.prepare(command));
  model.apply(command);
}

const seeds = Array.from({ length: sized({ short: 2, full: 20 }) }, (_, at) => at + 1);

test.for(seeds)(
  'release 0.7 stores a random history as this build does (%i)',
  async (seed, context) => {
    const checkout = await releasedCheckout(context, '01d60b18');
    const load = (file: string) => import(pathToFileURL(join(checkout, 'dist/src', file)).href);
    const released: Build = Object.assign({}, ...(await Promise.all(files.map(load))));
    const root = fs.mkdtempSync(join(tmpdir(), 'quorate-histories-'));
    onTestFinished(() => fs.rmSync(root, { recursive: true }));
    if (seed % 2 === 0) commitOnThreads();
    const replicas = [new Replica(released), new Replica(current)];
    for (const [at, each] of replicas.entries())
      await each.open(fs.mkdtempSync(join(root, `${at}`)));
    const random = new SeededRandom(seed);
    const expectEqual = (action: (replica: Replica) => unknown): void => {
      const [before, now] = replicas.map((each) => outcomeOf(() => action(each)));
      if (now !== before) expect(now).toBe(before);
    };
    const run = (count: number): void => {
      for (let left = count; left > 0; left--) {
        const action = actionOf(random, replicas[0]!.model.revision);
        expectEqual(({ model }) => [action(model), model.hash]);
      }
    };

    for (let round = 1; round <= 24; round++) {
      run(random.below(1_500));
      if (round === 20) for (const { model } of replicas) burst(model);
      // These stay open while later writes are flushed, and their buffers are reused.
      const snapshots = round % 3 === 0 ? replicas.map((each) => each.snapshot()) : [];
      for (const each of replicas) await each.startFlush(round);
      run(200);
      for (const each of replicas) await each.flushed;
      run(200);
      expect(new Set(snapshots.map(digest)).size).toBeLessThanOrEqual(1);
      if (round % 7 === 0) {
        const directories = replicas.map(({ directory }) => directory);
        for (const each of replicas) await each.close();
        for (const each of replicas) await each.open(directories.pop()!);
      } else if (round % 11 === 0) {
        const states = replicas.map((each) => [...each.snapshot()]);
        for (const each of replicas) await each.restore(states.pop()!);
      }
    }
    expectEqual((each) => digest(each.snapshot()));
    expect(replicas[1]!.model.compactRevision).toBeGreaterThan(5_000);
    for (const each of replicas) await each.close();
  },
);
