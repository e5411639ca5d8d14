import { expect } from 'vitest';
import { cases, recordOf, test } from '../../../test/cluster/unit/rig.ts';
import { settled } from '../../ports/settled.ts';
import { ReplicaDirectory } from '../replica/directory.ts';
import { SavedWait } from './saved-wait.ts';

test('keeps a wait for one store, epoch and renewal', async ({ ports, logger }) => {
  await ReplicaDirectory.open(ports);
  const saved = new SavedWait(ports.disk, logger, 'lease-watch');
  await saved.save(recordOf(), 7.5);
  const lease = { durationMs: 1, sessionTtlMs: 1, renewals: 1 };
  for (const other of [
    { storeId: 't' },
    { epoch: 2 },
    { archive: 'y' },
    { revision: 1 },
    { lease },
  ])
    expect(await saved.load(recordOf(other))).toBe(0);
  expect(await saved.load(recordOf())).toBe(7);
  await saved.clear();
  expect(await saved.load(recordOf())).toBe(0);
});

cases<[string]>(
  'a file that is %s counts as no wait',
  { empty: [''], 'no object': ['null'], 'too long': [' '.repeat(5_000)] },
  async ({ ports, logger }, text) => {
    await ReplicaDirectory.open(ports);
    const bytes = new TextEncoder().encode(text);
    await settled<null>((done) =>
      ports.disk.writeAtomically('cluster/start-hold.json', bytes, done),
    );
    expect(await new SavedWait(ports.disk, logger, 'start-hold').load(recordOf())).toBe(0);
  },
);

test('a failing disk causes one warning', async (rig) => {
  const saved = new SavedWait(rig.ports.disk, rig.logger, 'lease-watch');
  for (const waitedMs of [1, 2]) await saved.save(recordOf(), waitedMs);
  rig.expectLog('warn: cannot use cluster/lease-watch.json', 'debug: cannot use');
});
