/**
 * A store that is corrupted while its member is stopped is refetched from the other members, or
 * rejected.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import {
  machine,
  map,
  QuorateError,
  type TestClusterOptions,
  testCluster,
} from '../../src/index.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { bytes, Journal } from '../member/journal.ts';

const registers = machine({
  state: { values: map<string, string>({ on: 'disk' }) },
  commands: { set: ({ values }, pair: [string, string]) => void values.set(...pair) },
  queries: { all: ({ values }) => [...values].map(([key, value]) => `${key}=${value}`) },
});

/**
 * Retain no log entries that the store has applied, so the state cannot be rebuilt from the log.
 */
const options: TestClusterOptions['options'] = {
  logger: silentLogger,
  settings: {
    log: { segmentBytes: 65_536, reserveBytes: 0, spareSegmentsMax: 0 },
    entryBytesMax: 16_384,
    snapshotAfterBytes: 1_000,
    keptEntries: 5,
  },
};

/** Flips a bit in every copy, because only LMDB knows which one is live. */
function flipBitOf(file: string, text: string): void {
  const bytes = readFileSync(file);
  expect(bytes.includes(text), `the store has flushed "${text}"`).toBe(true);
  const copies = bytes.toString('latin1').matchAll(new RegExp(text, 'g'));
  for (const { index } of copies) bytes[index + 1]! ^= 2;
  writeFileSync(file, bytes);
}

test('a corrupt store is refetched from the other members', async () => {
  const cluster = await testCluster({ options });
  const groups = await cluster.group('registers', registers);
  const set = (at: number): Promise<void> => groups[0]!.commands.set([`key ${at}`, `value ${at}`]);
  for (let at = 0; at < 100; at++) await set(at);
  // The member must have applied the value that is to be corrupted.
  expect(await groups[2]!.queries.all()).toHaveLength(100);
  const { dataDir } = cluster.members[2]!;
  await cluster.members[2]!.close();
  flipBitOf(join(dataDir, 'stores', 'registers', 'data.mdb'), 'value 42');
  const member = await cluster.restart(2);
  const group = await member.group('registers', registers);
  const all = await groups[0]!.queries.all();
  expect(all).toHaveLength(100);
  expect(await group.queries.all()).toEqual(all);
  // The member's log was too short to rebuild the store. It keeps the corrupt files for a while.
  expect(readdirSync(dataDir)).toEqual(expect.arrayContaining(['quarantine', 'damaged']));
  await cluster.close();
});

test('the only member of a cluster fails to open its corrupt store', async () => {
  const cluster = await testCluster({ members: 1, options });
  const [group] = await cluster.group('registers', registers);
  for (let at = 0; at < 100; at++) await group!.commands.set([`key ${at}`, `value ${at}`]);
  const { dataDir } = cluster.members[0]!;
  await cluster.members[0]!.close();
  flipBitOf(join(dataDir, 'stores', 'registers', 'data.mdb'), 'value 12');
  const member = await cluster.restart(0);
  const refused = member.group('registers', registers);
  await expect(refused).rejects.toMatchObject({ code: 'store-damaged' });
  await expect(refused).rejects.toThrow('restore a backup');
  await cluster.close();
});

test('a member whose apply() throws reports whether the state machine or the disk was at fault', async () => {
  const unreadable = new QuorateError('disk-failed', 'reading the store: EIO');
  const bug = new TypeError('no such field');
  const ends = [unreadable, bug].map(async (error) => {
    class Throwing extends Journal {
      override apply(): never {
        throw error;
      }
    }
    const cluster = await testCluster({ members: 1, options });
    const [member] = cluster.members;
    const group = await member!.group('journal', new Throwing());
    group.propose(bytes('a line')).catch(() => {});
    const end = await member!.closed;
    await cluster.close();
    return end;
  });
  expect(await ends[0]).toBe(unreadable);
  expect(await ends[1]).toMatchObject({
    code: 'machine-failed',
    message: expect.stringContaining('TypeError: no such field'),
    cause: bug,
  });
});
