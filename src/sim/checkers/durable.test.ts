/**
 * Tests that messages sent before their fsync are reported, with a real log on a simulated disk.
 */
import { describe, expect, it } from 'vitest';
import { encodeHead, TableWriter } from '../../engine/log/batch-format.ts';
import { encodeVotes, votePath } from '../../engine/log/vote-format.ts';
import type { DiskFile } from '../../ports/disk.ts';
import type { Message } from '../../raft/message.ts';
import { World } from '../world.ts';
import { DurableLedger } from './durable.ts';

const vote = (term: number, to: number): Message => {
  const commit = { term: 0, index: 0 };
  return { type: 'vote-reply', from: 1, to, term, incarnation: 1, granted: true, commit };
};

const acknowledged = (term: number, index: number): Message => {
  const reply = { rejected: false, hintIndex: 0, hintTerm: 0 };
  return { type: 'append-reply', from: 1, to: 2, term, index, ...reply };
};

/** Entries 1 and 2 of a group, as the log writes them. */
function twoEntries(group: number, term: number): Uint8Array {
  const headBytes = 64;
  const table = new TableWriter();
  table.begin(headBytes);
  table.entries(group, 1, 2);
  const data = new Uint8Array(0);
  for (const index of [1, 2])
    table.entry({ index, term, type: 'normal', data }, index - 1 && term, 0);
  const numbers = { number: 1, syncedThrough: 0, voteSequence: 0, oldestSegment: 0 };
  const sizes = { tableBytes: table.at - headBytes, dataBytes: 0 };
  encodeHead(table.bytes, { kind: 'batch', ...numbers, ...sizes }, { seed: 0, position: 0 });
  return table.bytes.slice(0, table.at);
}

describe('the durability ledger', () => {
  it('counts a vote as durable only after its sync completes', async () => {
    const world = new World({ seed: 1 });
    const ledger = new DurableLedger();
    const identity = { clusterId: 7, memberId: 1, incarnation: 9, name: 'a' };
    const rows = new Map([[3, { term: 5, vote: 2, suspect: false, voteLost: false }]]);
    const table = { sequence: 1, logSyncedThrough: 0, unknownSuspect: false, rows };
    const told: (string | undefined)[] = [];
    const look = (): void => void told.push(ledger.tooEarly(3, vote(5, 2)));
    let over = false;
    world.node('a', { capacityBytes: 2 ** 24 }).run(({ disk }) => {
      ledger.watch(disk).open(votePath, 'create', (opened) => {
        const file = opened as DiskFile;
        look();
        file.write([encodeVotes(table, identity)], 0, () => {
          look();
          file.sync(() => {
            look();
            over = true;
          });
        });
      });
    });
    await world.settleUntil(() => over, { limitMs: 10_000 });
    expect(told).toEqual([expect.any(String), expect.any(String), undefined]);
    expect(ledger.tooEarly(3, vote(5, 4))).toMatch('voted for 4');
    expect(ledger.tooEarly(3, vote(6, 2))).toMatch('term 6');
    // A vote from an earlier term may be sent late, after a newer one has replaced it on disk.
    expect(ledger.tooEarly(3, vote(4, 1))).toBe(undefined);
  });

  it('distinguishes an unsynced entry from one that a later leader replaced', async () => {
    const world = new World({ seed: 1 });
    const ledger = new DurableLedger();
    let over = false;
    world.node('a', { capacityBytes: 2 ** 24 }).run(({ disk }) => {
      const watched = ledger.watch(disk);
      watched.makeDirectory('log', () => {
        watched.open('log/1.log', 'create', (opened) => {
          (opened as DiskFile).writeAndSync([twoEntries(3, 5)], 0, () => {
            over = true;
          });
        });
      });
    });
    await world.settleUntil(() => over, { limitMs: 10_000 });
    expect(ledger.tooEarly(3, acknowledged(5, 2))).toBe(undefined);
    expect(ledger.tooEarly(3, acknowledged(5, 3))).toMatch(
      'acknowledged entry 3, but the durable log ends at 2',
    );
    expect(ledger.tooEarly(3, acknowledged(4, 3))).toBe(undefined);
  });
});
