/** An agent resumes from each release's snapshot and keyring. */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { decodeSnapshot, encodeSnapshot } from '../../src/gossip/snapshot.ts';
import { openGossip } from '../../src/gossip.ts';
import { until } from '../processes/waiting.ts';
import { fixtures } from './fixtures.ts';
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
