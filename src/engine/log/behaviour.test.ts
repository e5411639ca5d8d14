/** Log behaviour other than crash safety: memory, disk space, segments, many groups, repair. */
import { describe, expect, it } from 'vitest';
import { DiskModel } from '../../../test/engine/disk-model.ts';
import {
  allEntries,
  entriesOf,
  entry,
  type Opened,
  open,
  opened,
  sameEntries,
  small,
} from '../../../test/engine/log-harness.ts';
import { QuorateError } from '../../base/errors.ts';
import { engineDefaults } from '../settings.ts';
import { keptInMemoryBytes } from './group-log.ts';

const tight = { ...small, segmentBytes: 8192, groupsMax: 10, reserveBytes: 0 };

function segmentFiles(model: DiskModel): string[] {
  return [...model.names.keys()].filter((path) => path.endsWith('.log')).sort();
}

/** Appends and makes durable, an entry at a time. */
function fill(one: Opened, model: DiskModel, group: number, from: number, to: number): void {
  for (let index = from; index <= to; index++) {
    const hardState = { term: 1, vote: 1, commit: index - 1 };
    one.log.append({ group, entries: entriesOf(group, index, index, 1, 600), hardState });
    one.log.flush();
    model.settle(one.disk);
  }
}

describe('group commit', () => {
  it('uses one write and one sync for all groups, however much is queued', () => {
    const model = new DiskModel();
    const { log, disk } = opened(model);
    for (let group = 0; group < 30; group++) log.openGroup(group);
    for (let group = 0; group < 30; group++) {
      log.append({ group, entries: entriesOf(group, 1, 3, 1) });
    }
    log.flush();
    const operations = disk.take();
    expect(operations.map(({ task }) => task.type)).toEqual(['write']);
    // Writes submitted meanwhile form the next batch.
    for (let group = 0; group < 30; group++) {
      log.append({ group, entries: entriesOf(group, 4, 4, 1) });
      log.flush();
    }
    expect(disk.take()).toEqual([]);
    disk.complete(operations[0]!.id, model.perform(operations[0]!.task));
    expect(disk.take().map(({ task }) => task.type)).toEqual(['write']);
  });

  it.each(['flush', 'close'])(
    'with awaitsFlush, one write takes all that is queued by %s',
    (call) => {
      const model = new DiskModel();
      const { log, disk } = opened(model);
      log.awaitsFlush = true;
      log.openGroup(1);
      const append = (index: number) =>
        log.append({ group: 1, entries: entriesOf(1, index, index, 1) });
      const { batches } = log.status();
      append(1);
      log.flush();
      let ticket = append(2);
      if (call === 'close') log.close(() => {});
      else {
        model.settle(disk);
        ticket = append(3);
        log.flush();
      }
      model.settle(disk);
      expect([log.durableTicket, log.status().batches]).toEqual([ticket, batches + 2]);
    },
  );

  it('syncs a vote before writing the batch that depends on it', () => {
    const model = new DiskModel();
    const { log, disk } = opened(model);
    log.openGroup(0);
    log.append({ group: 0, entries: [], hardState: { term: 5, vote: 2, commit: 0 } });
    log.flush();
    const [vote, ...more] = disk.take();
    expect(more).toEqual([]);
    expect(vote!.task).toMatchObject({ type: 'write', path: 'vote', sync: true });
    disk.complete(vote!.id, model.perform(vote!.task));
    const [batch] = disk.take();
    expect(batch!.task).toMatchObject({ type: 'write', path: segmentFiles(model)[0], sync: true });
    expect(log.durableTicket).toBe(0);
    disk.complete(batch!.id, model.perform(batch!.task));
    expect(log.durableTicket).toBe(1);
  });

  it('does not write a batch when only the commit index changed, but stores that index with the next write', () => {
    const model = new DiskModel();
    const one = opened(model);
    one.log.openGroup(0);
    fill(one, model, 0, 1, 3);
    const ticket = one.log.durableTicket;
    const group = 0;
    const hardState = { term: 1, vote: 1, commit: 3 };
    const { batches } = one.log.status();
    expect(one.log.append({ group, entries: [], hardState })).toBe(ticket);
    one.log.flush();
    model.settle(one.disk);
    expect(one.log.status().batches).toBe(batches);
    one.log.append({ group, entries: [entry(0, 4, 1)] });
    one.log.flush();
    model.settle(one.disk);
    expect(opened(model.copy()).log.group(0)!.hardState).toEqual(hardState);
  });

  it('splits a write that is too large for one batch', () => {
    const model = new DiskModel();
    const { log, disk } = opened(model, tight);
    log.openGroup(0);
    const entries = entriesOf(0, 1, 40, 1, 600);
    const ticket = log.append({ group: 0, entries });
    log.flush();
    model.settle(disk);
    expect(log.durableTicket).toBe(ticket);
    expect(log.status().batches).toBeGreaterThan(10);
    const again = opened(model, tight);
    expect(sameEntries(allEntries(again, model, 0), entries)).toBe(true);
  });

  it('writes one end marker when the log goes idle, and then stops writing', () => {
    const model = new DiskModel();
    const one = opened(model);
    one.log.openGroup(0);
    fill(one, model, 0, 1, 2);
    one.log.tick();
    model.settle(one.disk);
    expect(one.log.status().seals).toBe(1);
    one.log.tick();
    one.log.flush();
    expect(one.disk.take()).toEqual([]);
    let closed = false;
    one.log.close(() => {
      closed = true;
    });
    model.settle(one.disk);
    expect(closed).toBe(true);
  });
});

describe('the entry cache', () => {
  it('holds the newest entries up to its limit, and reads older ones from disk on demand', () => {
    const model = new DiskModel();
    const options = { ...tight, cacheBytesMax: 4000, readBackBytesMax: 4000 };
    const one = opened(model, options);
    const group = one.log.openGroup(0);
    fill(one, model, 0, 1, 60);
    expect(one.log.status().cacheBytes).toBeLessThanOrEqual(4000);
    expect(group.entries(60, 61, 1000)).toHaveLength(1);
    expect(group.entries(1, 61, 2 ** 20)).toBeUndefined();
    expect(one.log.takeFetched()).toEqual([]);
    model.settle(one.disk);
    expect(one.log.takeFetched()).toEqual([0]);
    const first = group.entries(1, 61, 2 ** 20)!;
    expect(sameEntries(first, entriesOf(0, 1, first.length, 1, 600))).toBe(true);
    expect(sameEntries(allEntries(one, model, 0), entriesOf(0, 1, 60, 1, 600))).toBe(true);
    for (let index = 1; index <= 60; index++) expect(group.term(index)).toBe(1);
  });

  it.each([
    ['all small entries', 100, 20, 1],
    ['only the newest large entries', 0.3 * keptInMemoryBytes, 20, 18],
    ['large entries that are still needed', 0.3 * keptInMemoryBytes, 5, 6],
  ])('keeps %s after a release', (_, bytes, released, first) => {
    const model = new DiskModel();
    const one = opened(model, { segmentBytes: 16 * keptInMemoryBytes, reserveBytes: 0 });
    const group = one.log.openGroup(0);
    const entries = entriesOf(0, 1, 20, 1, Math.floor(bytes));
    // Truncated entries must not count.
    one.log.append({ group: 0, entries: entriesOf(0, 1, 4, 1, Math.floor(bytes)) });
    one.log.append({ group: 0, entries });
    one.log.flush();
    model.settle(one.disk);
    group.release(released);
    expect(group.cacheFirst()).toBe(first);
    expect(sameEntries(allEntries(one, model, 0), entries)).toBe(true);
  });

  it('reads into the memory of borrowed entries again, unless another reader has had them', () => {
    const model = new DiskModel();
    const one = opened(model, { segmentBytes: 2 ** 21, reserveBytes: 0 });
    const group = one.log.openGroup(0);
    const entries = entriesOf(0, 1, 5, 1, 200_000);
    one.log.append({ group: 0, entries });
    one.log.flush();
    model.settle(one.disk);
    group.release(5);
    const borrow = (index: number) => {
      expect(group.entries(index, index + 1, 1, true)).toBeUndefined();
      model.settle(one.disk);
      const read = group.entries(index, index + 1, 1, true)!;
      expect(sameEntries(read, [entries[index - 1]!])).toBe(true);
      return read[0]!.data.buffer;
    };
    const first = borrow(1);
    expect(borrow(2) === first).toBe(true);
    const kept = group.entries(2, 3, 1)!;
    const third = borrow(3);
    expect(borrow(5) === third).toBe(true);
    expect(sameEntries(kept, [entries[1]!])).toBe(true);
  });

  it('keeps what was read for a borrower while another reader is further ahead', () => {
    const model = new DiskModel();
    const one = opened(model, {
      segmentBytes: 2 ** 21,
      reserveBytes: 0,
      readBackBytesMax: 2 ** 21,
    });
    const group = one.log.openGroup(0);
    one.log.append({ group: 0, entries: entriesOf(0, 1, 5, 1, 200_000) });
    one.log.flush();
    model.settle(one.disk);
    group.release(5);
    expect(group.entries(1, 2, 1, true)).toBeUndefined();
    model.settle(one.disk);
    expect(group.entries(4, 5, 1)).toBeUndefined();
    expect(group.entries(1, 2, 1, true)?.length).toBe(1);
  });

  it('never evicts entries that are not durable, whatever the limit', () => {
    const model = new DiskModel();
    const { log } = opened(model, { ...tight, cacheBytesMax: 0 });
    const group = log.openGroup(0);
    log.append({ group: 0, entries: entriesOf(0, 1, 20, 1, 600) });
    log.flush();
    expect(group.entries(1, 21, 2 ** 20)).toHaveLength(20);
  });

  it('reports log-damaged with the path when an entry read from disk is corrupt', () => {
    const model = new DiskModel();
    const one = opened(model, { ...tight, cacheBytesMax: 0 });
    const group = one.log.openGroup(0);
    fill(one, model, 0, 1, 5);
    const path = segmentFiles(model)[0]!;
    model.damage(path, (content) => {
      content[group.places.position(3) + 7]! ^= 1;
    });
    group.entries(2, 5, 2 ** 20);
    model.settle(one.disk);
    expect(one.log.fault).toMatchObject({ code: 'log-damaged', details: { path } });
  });
});

describe('log segment files', () => {
  it('are recycled when no group needs them', () => {
    const model = new DiskModel();
    const one = opened(model, { ...tight, spareSegmentsMax: 4 });
    const group = one.log.openGroup(0);
    let created = 0;
    model.fault = (task) => {
      if (task.type === 'create') created++;
      return undefined;
    };
    for (let index = 1; index <= 200; index++) {
      fill(one, model, 0, index, index);
      if (index % 20 === 0) group.compactTo(index - 5);
      one.log.flush();
      model.settle(one.disk);
      expect(segmentFiles(model).length).toBeLessThan(8);
    }
    expect(one.log.status().bytes / tight.segmentBytes).toBeGreaterThan(15);
    expect(created).toBeLessThan(8);
    const again = opened(model, tight);
    expect(again.log.group(0)!.firstIndex()).toBe(196);
    expect(sameEntries(allEntries(again, model, 0), entriesOf(0, 196, 200, 1, 600))).toBe(true);
  });

  it('that an idle Raft group still needs are freed by copying its entries to a newer segment', () => {
    for (const cacheBytesMax of [0, 2 ** 20]) {
      const model = new DiskModel();
      const options = { ...tight, cacheBytesMax };
      const one = opened(model, options);
      one.log.openGroup(0);
      one.log.openGroup(1);
      fill(one, model, 1, 1, 2);
      for (let index = 1; index <= 150; index++) {
        fill(one, model, 0, index, index);
        one.log.group(0)!.compactTo(Math.max(0, index - 3));
        one.log.flush();
        model.settle(one.disk);
      }
      expect(segmentFiles(model).length).toBeLessThan(8);
      const again = opened(model, options);
      expect(sameEntries(allEntries(again, model, 1), entriesOf(1, 1, 2, 1, 600))).toBe(true);
      expect(sameEntries(allEntries(again, model, 0), entriesOf(0, 148, 150, 1, 600))).toBe(true);
      expect(sameEntries(allEntries(one, model, 1), entriesOf(1, 1, 2, 1, 600))).toBe(true);
    }
  });

  it('retain entries before a snapshot, limited by count and by size', () => {
    const model = new DiskModel();
    const one = opened(model, tight);
    const group = one.log.openGroup(0);
    fill(one, model, 0, 1, 40);
    const needless = (keptEntries: number, keptBytes: number) =>
      group.needlessUpTo(30, { keptEntries, keptBytes });
    expect(needless(10, 1e9)).toBe(20);
    expect(needless(10, 5 * 600)).toBe(25);
    expect(needless(10, 5 * 600 - 1)).toBe(26);
    expect([needless(0, 1e9), needless(10, 0), needless(100, 1e9)]).toEqual([30, 30, 0]);
    group.compactTo(25);
    expect([needless(10, 1e9), group.needlessUpTo(25, engineDefaults)]).toEqual([25, 25]);
  });

  it('are not retained for a removed Raft group', () => {
    const model = new DiskModel();
    const one = opened(model, tight);
    one.log.openGroup(0);
    one.log.openGroup(1);
    fill(one, model, 1, 1, 8);
    one.log.removeGroup(1);
    fill(one, model, 0, 1, 40);
    one.log.group(0)!.compactTo(38);
    one.log.flush();
    model.settle(one.disk);
    expect(segmentFiles(model).length).toBeLessThan(4);
    const again = opened(model, tight);
    expect(again.log.group(1)).toBeUndefined();
    expect(again.log.group(0)!.lastIndex()).toBe(40);
  });
});

describe('the log on a full disk', () => {
  it('can delete the file that reserves emergency disk space, even if that file could not grow to its configured size', () => {
    const model = new DiskModel();
    opened(model, { ...tight, reserveBytes: 4096 });
    model.freeBytes = 8192;
    const { log, disk } = opened(model, { ...tight, reserveBytes: 32_768 });
    expect(model.names.has('reserve')).toBe(true);
    log.releaseReserve();
    model.settle(disk);
    expect(model.names.has('reserve')).toBe(false);
    expect(log.space).toBe('reserve');
  });

  it('can delete the file that reserves emergency disk space while an attempt to enlarge that file is in progress', () => {
    const model = new DiskModel();
    opened(model, { ...tight, reserveBytes: 4096 });
    model.freeBytes = 8192;
    const { log, disk } = opened(model, { ...tight, reserveBytes: 32_768 });
    log.tick();
    log.releaseReserve();
    model.settle(disk);
    expect(model.names.has('reserve')).toBe(false);
  });

  it('delays writes without losing or acknowledging them, and recovers through compaction', () => {
    const model = new DiskModel();
    const options = { ...tight, reserveBytes: 8192 };
    const one = opened(model, options);
    const { log, disk } = one;
    log.openGroup(0);
    expect(log.space).toBe('enough');
    model.freeBytes = 8192;
    let index = 0;
    let ticket = 0;
    const spaces = new Set<string>();
    while (log.durableTicket === ticket && index < 200) {
      index++;
      ticket = log.append({ group: 0, entries: entriesOf(0, index, index, 1, 600) });
      log.flush();
      model.settle(disk);
      spaces.add(log.space);
    }
    expect([...spaces]).toEqual(['enough', 'reserve', 'full']);
    expect(log.fault).toBeUndefined();
    log.tick();
    model.settle(disk);
    expect(log.durableTicket).toBe(ticket - 1);
    log.group(0)!.compactTo(index - 2);
    log.flush();
    model.settle(disk);
    expect(log.durableTicket).toBe(ticket);
    model.freeBytes = 10 ** 6;
    log.tick();
    model.settle(disk);
    expect(log.space).toBe('enough');
    const again = opened(model, options);
    expect(again.log.group(0)!.lastIndex()).toBe(index);
    expect(sameEntries(allEntries(again, model, 0), entriesOf(0, index - 1, index, 1, 600))).toBe(
      true,
    );
  });
});

describe('many Raft groups in one log', () => {
  it('recover their terms and votes from one vote table', () => {
    const model = new DiskModel();
    const options = { segmentBytes: 2 ** 20, reserveBytes: 0 };
    const { log, disk } = opened(model, options);
    for (let group = 0; group < 2000; group++) {
      log.openGroup(group);
      const hardState = { term: group + 1, vote: (group % 3) + 1, commit: 0 };
      log.append({ group, entries: [entry(group, 1, group + 1)], hardState });
    }
    log.flush();
    const before = log.status();
    model.settle(disk);
    expect(log.status().voteWrites - before.voteWrites).toBeLessThanOrEqual(1);
    expect(log.status().batches - before.batches).toBe(1);
    const again = opened(model, options);
    for (let group = 0; group < 2000; group++) {
      const found = again.log.group(group)!;
      expect(found.hardState).toEqual({ term: group + 1, vote: (group % 3) + 1, commit: 0 });
      expect(found.lastIndex()).toBe(1);
    }
  });
});

describe('a repaired log', () => {
  it('marks every Raft group as possibly missing entries, and keeps each mark across restarts until it is cleared', () => {
    const model = new DiskModel();
    const one = opened(model, tight);
    one.log.openGroup(0);
    one.log.openGroup(1);
    fill(one, model, 0, 1, 3);
    fill(one, model, 1, 1, 3);
    fill(one, model, 0, 4, 20);
    one.log.tick();
    model.settle(one.disk);
    const path = segmentFiles(model)[1]!;
    model.damage(path, (content) => {
      content[5000]! ^= 1;
    });
    expect(open(model, tight)).toMatchObject({ code: 'log-damaged', details: { path } });
    const repaired = opened(model, { ...tight, repair: true });
    expect(repaired.report.damage).toMatchObject({ code: 'log-damaged' });
    const kept = repaired.log.group(0)!.lastIndex();
    expect(kept).toBeGreaterThanOrEqual(3);
    expect(kept).toBeLessThan(20);
    expect(sameEntries(allEntries(repaired, model, 0), entriesOf(0, 1, kept, 1, 600))).toBe(true);
    expect(repaired.log.isSuspect(0)).toBe(true);
    expect(repaired.log.isVoteLost(0)).toBe(false);
    expect(repaired.log.group(0)!.hardState).toMatchObject({ term: 1, vote: 1 });
    const again = opened(model, tight);
    expect(again.report.damage).toBeUndefined();
    expect([again.log.isSuspect(0), again.log.isSuspect(1)]).toEqual([true, true]);
    again.log.clearSuspect(0);
    again.log.flush();
    model.settle(again.disk);
    fill(again, model, 0, kept + 1, kept + 3);
    const last = opened(model, tight);
    expect([last.log.isSuspect(0), last.log.isSuspect(1)]).toEqual([false, true]);
    expect(last.log.group(0)!.lastIndex()).toBe(kept + 3);
  });

  it('still fails to open if the repair was interrupted, until a repair completes', () => {
    let refused = 0;
    for (let stopAfter = 1; stopAfter < 30; stopAfter++) {
      const model = new DiskModel();
      const one = opened(model, tight);
      one.log.openGroup(0);
      fill(one, model, 0, 1, 20);
      const before = model.operations;
      model.damage(segmentFiles(model)[0]!, (content) => {
        content[5000]! ^= 1;
      });
      model.fault = (_, count) => (count > before + stopAfter ? 'disk-failed' : undefined);
      const broken = open(model, { ...tight, repair: true });
      model.fault = () => undefined;
      const plain = open(model.copy(), tight);
      if (broken instanceof QuorateError && plain instanceof QuorateError) {
        refused++;
        expect(['log-damaged', 'vote-damaged']).toContain(plain.code);
        opened(model, { ...tight, repair: true });
      } else if (!(plain instanceof QuorateError)) {
        expect(plain.log.isSuspect(0)).toBe(true);
      }
    }
    expect(refused).toBeGreaterThan(5);
  });
});
