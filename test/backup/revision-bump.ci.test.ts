/** Fencing tokens keep increasing across restores and recoveries. */
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import {
  backupDirectory,
  backupFile,
  machine,
  map,
  openMember,
  recoverLostMajority,
  restoreMember,
} from '../../src/index.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { openStore, type Store } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { patientStore } from '../processes/waiting.ts';

const notes = machine({
  state: { values: map<string, number>() },
  commands: {
    add: ({ values }, key: string) => {
      values.set(key, 1);
      return values.size;
    },
  },
});

async function workspace() {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const path = (name: string): string => join(directory.path, name);
  return { path, from: backupFile(path('backup')) };
}

function token(store: Store): Promise<number> {
  return store.lock('lock', ({ fencingToken }) => fencingToken);
}

test.each(['running', 'stopped', 'stopped after a flush'])(
  'fencing tokens keep increasing after a restore on several peers, when the backup is of a member that is %s',
  async (kind) => {
    const { path, from } = await workspace();
    const old = await openStore({ name: 'a', dataDir: path('old'), logger, ...patientStore });
    onTestFinished(() => old.close());
    await (await old.served!.member.group('notes', notes)).commands.add('x');
    await old.counter('count').add();
    if (kind === 'stopped after a flush') await old.served!.kv.defragment();
    await old.counter('count').add();
    const before = await token(old);
    if (kind === 'running') await from.write(old.served!.member.backup());
    await old.close();
    if (kind !== 'running') await from.write(backupDirectory({ dataDir: path('old') }));

    const peers = (await freePorts(2)).map((port, at) => ({
      name: 'ab'[at]!,
      address: `127.0.0.1:${port}`,
    }));
    const unagreed = restoreMember({ from, peers, name: 'a', dataDir: path('a') });
    await expect(unagreed).rejects.toThrow(/pass `bumpRevision` \(--bump-revision\) \d+ on each/);
    const options = { from, peers, bumpRevision: 1e9, markCompacted: true, bumpTerm: 1e6 };
    const later = vi.spyOn(Date, 'now').mockReturnValue(Date.now() + 2 * 3_600_000);
    const stale = restoreMember({ ...options, name: 'a', dataDir: path('a') });
    await expect(stale.finally(() => later.mockRestore())).rejects.toThrow(/within an hour/);
    const stores = await Promise.all(
      peers.map(async ({ name }) => {
        await restoreMember({ ...options, name, dataDir: path(name) });
        const store = await openStore({
          name,
          dataDir: path(name),
          peers,
          logger,
          ...patientStore,
        });
        onTestFinished(() => store.close());
        return store;
      }),
    );
    const [a, b] = stores as [Store, Store];
    expect(await token(a)).toBeGreaterThan(before + 1e10);
    expect(await b.counter('count').add()).toBe(3);
    await expect(a.served!.kv.hashKv(before)).rejects.toMatchObject({ code: 'compacted' });
    const [group] = await Promise.all(
      stores.map((each) => each.served!.member.group('notes', notes)),
    );
    await group!.commands.add('y');
    expect(group!.leadership.term).toBeGreaterThan(1e7);

    const other = await restoreMember({
      ...options,
      bumpRevision: 5,
      name: 'a',
      dataDir: path('other'),
    });
    expect(other.clusterId).not.toBe(a.served!.member.engine.clusterId);
  },
);

/** Opens a store, and returns its first token and its term. */
async function visit(dataDir: string, use?: (store: Store) => Promise<unknown>) {
  await using store = await openStore({ name: 'a', dataDir, logger, ...patientStore });
  const first = await token(store);
  await use?.(store);
  return {
    first,
    last: await token(store),
    term: store.served!.member.engine.replica(1)!.appliedTerm,
  };
}

test.for([0, 5 * 86_400_000, -86_400_000, Date.now()])(
  'each restore issues higher tokens than all before it, also of a newer file, with backups that are %i ms old',
  async (ageMs) => {
    const { path, from } = await workspace();
    const newer = backupFile(path('newer'));
    const wrongClock = vi.spyOn(Date, 'now').mockReturnValue(Date.now() - ageMs);
    onTestFinished(() => wrongClock.mockRestore());
    let before = await visit(path('old'), (store) => from.write(store.backup()));
    await newer.write(backupDirectory({ dataDir: path('old') }));
    wrongClock.mockRestore();
    for (const [at, file] of [from, from, newer, from].entries()) {
      await restoreMember({ from: file, name: 'a', dataDir: path(`${at}`) });
      const after = await visit(path(`${at}`));
      expect(after.first).toBeGreaterThan(before.last);
      expect(after.term).toBeGreaterThan(before.term);
      before = after;
    }
  },
);

test.each(['never flushed', 'flushed', 'restored'])(
  'recovering a stale survivor whose store was %s keeps its data, and passes the lost tokens',
  async (kind) => {
    const { path, from } = await workspace();
    const dataDir = path(kind === 'restored' ? 'new' : 'old');
    await visit(path('old'), async (store) => {
      await store.put('early', 'kept');
      if (kind === 'flushed') await store.served!.kv.defragment();
      await store.queue('jobs').push('waiting');
      await from.write(store.backup());
    });
    if (kind === 'restored') await restoreMember({ from, name: 'a', dataDir });
    if (kind === 'restored') await visit(dataDir);
    await cp(dataDir, path('survivor'), { recursive: true });
    const lost = await visit(dataDir, (store) => store.put('late', 'lost'));

    await recoverLostMajority({ dataDir: path('survivor') });
    const after = await visit(path('survivor'), async (store) => {
      expect([await store.get('early'), await store.get('late')]).toEqual(['kept', undefined]);
      expect(await store.queue('jobs').size()).toBe(1);
      await expect(store.served!.kv.hashKv(2)).rejects.toMatchObject({ code: 'compacted' });
    });
    expect(after.first).toBeGreaterThan(lost.last + 1e10);
    expect(after.term).toBeGreaterThan(lost.term + 1e6);
    expect((await visit(path('survivor'))).first).toBeGreaterThan(after.last);
  },
);

test.for([1, 300])(
  'a typed group called kv, with %i commands, only gets a higher term',
  async (commands) => {
    const { path, from } = await workspace();
    const settings = { snapshotAfterBytes: 2_000 };
    const member = await openMember({ name: 'a', dataDir: path('a'), logger, settings });
    const { commands: group } = await member.group('kv', notes);
    await Promise.all(Array.from({ length: commands }, (_, at) => group.add(`${at}`)));
    await from.write(member.backup());
    const copy = await member.restoreGroup('copy', notes, from);
    await copy.commands.add('y');
    expect(copy.leadership.term).toBeGreaterThan(1e6);
    await member.close();

    const stopped = backupFile(path('stopped'));
    await stopped.write(backupDirectory({ dataDir: path('a') }));
    const options = { from: stopped, name: 'a', dataDir: path('new') };
    for (const wrong of [
      { bumpRevision: -1 },
      { bumpRevision: 0.5 },
      { bumpTerm: 2 ** 53 },
      { markCompacted: false },
    ])
      await expect(restoreMember({ ...options, ...wrong })).rejects.toMatchObject({
        code: 'invalid-config',
      });
    await restoreMember(options);
    await recoverLostMajority({ dataDir: path('a') });
    for (const dataDir of [path('new'), path('a')]) {
      const restored = await openMember({ name: 'a', dataDir, logger });
      onTestFinished(() => restored.close());
      const again = await restored.group('kv', notes);
      expect(await again.commands.add('y')).toBe(commands + 1);
      expect(again.leadership.term).toBeGreaterThan(1e6);
    }
  },
);
