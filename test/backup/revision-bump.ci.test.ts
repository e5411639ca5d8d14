/** Fencing tokens keep increasing across a restore that bumps the revision. */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import {
  backupDirectory,
  backupFile,
  machine,
  map,
  openMember,
  restoreMember,
} from '../../src/index.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { openStore, type Store } from '../../src/store.ts';
import { freePorts } from '../processes/ports.ts';
import { patientStore } from '../processes/waiting.ts';

const notes = machine({
  state: { values: map<string, number>() },
  commands: { add: ({ values }, key: string) => void values.set(key, 1) },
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
  'fencing tokens keep increasing after a restore with bumpRevision, when the backup is of a member that is %s',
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
    const options = { from, peers, bumpRevision: 1e10, markCompacted: true, bumpTerm: 1e10 };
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
    expect(group!.leadership.term).toBeGreaterThan(1e10);

    const other = await restoreMember({
      ...options,
      bumpRevision: 5,
      name: 'a',
      dataDir: path('other'),
    });
    expect(other.clusterId).not.toBe(a.served!.member.engine.clusterId);
  },
);

test("restoreGroup() with bumpTerm raises the group's term, and restoreMember() rejects an invalid bumpRevision", async () => {
  const { path, from } = await workspace();
  const member = await openMember({ name: 'a', dataDir: path('a'), logger });
  await (await member.group('kv', notes)).commands.add('x');
  await from.write(member.backup());
  const group = await member.restoreGroup('copy', notes, from, { bumpTerm: 1000 });
  await group.commands.add('y');
  expect(group.leadership.term).toBeGreaterThan(1000);
  await member.close();

  const stopped = backupFile(path('stopped'));
  await stopped.write(backupDirectory({ dataDir: path('a') }));
  const restore = (bumpRevision: number) =>
    restoreMember({ from: stopped, name: 'a', dataDir: path('new'), bumpRevision });
  await expect(restore(1)).rejects.toMatchObject({ code: 'wrong-machine' });
  for (const bump of [-1, 0.5, 2 ** 53])
    await expect(restore(bump)).rejects.toMatchObject({ code: 'invalid-config' });
});
