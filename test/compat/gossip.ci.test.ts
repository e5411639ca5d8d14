/** An agent resumes from each release's snapshot and keyring, and runs beside the latest release. */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { decodeSnapshot, encodeSnapshot } from '../../src/gossip/snapshot.ts';
import { openGossip } from '../../src/gossip.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { until } from '../processes/waiting.ts';
import { fixtures } from './fixtures.ts';
import { latestRelease, releasedCheckout } from './released.ts';
import { keys } from './write-gossip.mjs';

test.each(fixtures)(
  'an agent with the files of release $release rejoins its cluster, using the rotated key',
  async ({ unpacked }) => {
    const folder = unpacked('gossip');
    const snapshotPath = path.join(folder, 'snapshot');
    const snapshot = decodeSnapshot(readFileSync(snapshotPath));
    expect(snapshot).toMatchObject({
      name: 'keeper',
      lamportTimes: { event: 2 },
      members: [{ name: 'other' }],
      left: false,
    });
    // The other agent has a new port in each run of this test.
    const common = { bind: '127.0.0.1:0', preset: 'local' } as const;
    const other = await openGossip({ ...common, name: 'other', key: keys[1]! });
    onTestFinished(() => other.close());
    const members = [{ name: 'other', address: other.address }];
    writeFileSync(snapshotPath, encodeSnapshot({ ...snapshot, members }));

    const keyringPath = path.join(folder, 'keyring');
    const keeper = await openGossip({ ...common, name: 'keeper', snapshotPath, keyringPath });
    onTestFinished(() => keeper.close());
    await until('both to know each other', () =>
      [keeper, other].every((each) => each.members.alive().length === 2),
    );
    const { keys: installed } = await keeper.keys.list();
    expect(new Set(installed.keys())).toEqual(new Set(keys));
  },
);

test('members of the latest release exchange values with new ones, and understand all their messages', async (context) => {
  const entry = path.join(await releasedCheckout(context, latestRelease), 'dist/src/gossip.js');
  const released: { openGossip: typeof openGossip } = await import(pathToFileURL(entry).href);
  const warnings: string[] = [];
  const note = (_: object, message: string) => void warnings.push(message);
  const logger = { ...silentLogger, warn: note, error: note };
  const join: string[] = [];
  const start = async (open: typeof openGossip, name: string) => {
    const settings = { broadcastTimeoutMs: 30_000, gossipIntervalMs: 50 };
    const gossip = await open({ name, bind: '127.0.0.1:0', join: [...join], logger, settings });
    onTestFinished(() => gossip.close());
    join[0] = `127.0.0.1:${gossip.address.port}`;
    return { gossip, map: gossip.map<number>('m') };
  };
  const first = await start(released.openGossip, 'old-1');
  first.map.set('old', 1);
  const ours = await start(openGossip, 'é'.repeat(100));
  await until('the tag', () => ours.gossip.members.get('old-1')?.tags.size === 1);
  expect(await ours.gossip.pullValues()).toBe('old-1');
  expect(ours.map.get('old')).toBe(1);
  await first.gossip.leave();

  const second = await start(released.openGossip, 'old-2');
  expect(await second.gossip.pullValues()).toBe(ours.gossip.name);
  ours.map.set('new', 2);
  await ours.gossip.leave();
  expect(Object.fromEntries(second.map)).toEqual({ old: 1, new: 2 });
  expect(warnings.filter((message) => message.includes('shared value'))).toEqual([]);
}, 180_000);
