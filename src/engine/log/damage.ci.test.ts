/**
 * Corrupts the files in many ways. The log must either recover all data that was proven durable,
 * including every vote, or fail with an error code and the location of the corruption.
 */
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
} from '../../../test/engine/log-harness.ts';
import { QuorateError } from '../../base/errors.ts';
import type { LogOptions } from './settings.ts';
import { votePath } from './vote-format.ts';

const options: LogOptions = {
  segmentBytes: 8192,
  reserveBytes: 0,
  groupsMax: 10,
  cacheBytesMax: 0,
};
const segment = 'log/0000000000000001.log';
const named = ['log-damaged', 'vote-damaged'];

/**
 * Builds a log of four batches with votes. If `sealed`, end markers prove the last batch durable.
 * `ends` has each batch's end offset.
 */
function life(sealed: boolean): { model: DiskModel; ends: number[]; last: Opened } {
  const model = new DiskModel();
  const last = opened(model, options);
  const { log, disk } = last;
  log.openGroup(0);
  log.openGroup(1);
  const ends: number[] = [];
  for (let batch = 1; batch <= 4; batch++) {
    const hardState = { term: batch, vote: (batch % 3) + 1, commit: batch };
    log.append({ group: 0, entries: entriesOf(0, batch * 2 - 1, batch * 2, batch), hardState });
    log.append({ group: 1, entries: entriesOf(1, batch, batch, 1) });
    log.flush();
    model.settle(disk);
    ends.push(endOf(model));
  }
  if (sealed) {
    log.tick();
    model.settle(disk);
  } else {
    // Simulate a crash before the end marker was copied to the segment's last block.
    model.damage(segment, (content) => {
      content.fill(0, content.length - 64);
    });
  }
  return { model, ends, last };
}

/** The end of the nonzero data, rounded up to a block and ignoring the segment's last block. */
function endOf(model: DiskModel): number {
  const content = model.content(segment);
  return Math.ceil(usedBefore(content, content.length - 64) / 64) * 64;
}

/** The offset after the last nonzero byte before `end`. */
function usedBefore(content: Uint8Array, end: number): number {
  let at = end;
  while (content[at - 1] === 0) at--;
  return at;
}

/** Opens the log, and returns the entry count and vote of group 0, or the error. */
function verdict(
  model: DiskModel,
  repair = false,
): { entries: number; vote: string } | QuorateError {
  const result = open(model, { ...options, repair });
  if (result instanceof QuorateError) return result;
  const found = allEntries(result, model, 0);
  const all = [1, 2, 3, 4].flatMap((term) => entriesOf(0, term * 2 - 1, term * 2, term));
  expect(sameEntries(found, all.slice(0, found.length))).toBe(true);
  const { term, vote } = result.log.group(0)?.hardState ?? { term: 0, vote: 0 };
  return { entries: found.length, vote: `${term}/${vote}` };
}

const whole = { entries: 8, vote: '4/2' };

function expectRefusal(result: unknown, path?: string): void {
  expect(result).toBeInstanceOf(QuorateError);
  const { code, details } = result as QuorateError;
  expect(named).toContain(code);
  if (path !== undefined) expect(details.path).toBe(path);
  if (code === 'log-damaged') expect(details.offset).toBeGreaterThanOrEqual(0);
}

describe('a corrupt log', () => {
  it('is rejected or fully recovered after any byte up to its end marker is flipped', () => {
    const { model, ends } = life(true);
    const refusals = { 'log-damaged': 0, 'vote-damaged': 0 };
    for (let at = 0; at < ends[3]! + 64; at++) {
      // The rest of the header's page is free for later formats.
      if (at === 64) at = 4096;
      const copy = model.copy();
      copy.damage(segment, (content) => {
        content[at]! ^= 1 << (at % 8);
      });
      const result = verdict(copy);
      if (result instanceof QuorateError) {
        expectRefusal(result, segment);
        refusals[result.code as 'log-damaged']++;
        const repaired = verdict(copy, true);
        expect(repaired).not.toBeInstanceOf(QuorateError);
      } else {
        expect(result, `byte ${at}`).toEqual(whole);
      }
    }
    expect(refusals['log-damaged']).toBeGreaterThan(500);
  });

  it('loses a corrupt last batch that has no end marker, but keeps the vote that was cast with that batch', () => {
    const { model, ends } = life(false);
    for (let at = ends[2]!; at < ends[3]!; at++) {
      const copy = model.copy();
      copy.damage(segment, (content) => {
        content[at]! ^= 0x10;
      });
      const result = verdict(copy);
      expect(result).not.toBeInstanceOf(QuorateError);
      const { entries, vote } = result as { entries: number; vote: string };
      expect([6, 8]).toContain(entries);
      // The last batch's vote survives in the vote file, which was synced before the batch.
      expect(vote).toBe('4/2');
    }
  });

  it('is recovered, rejected or loses only its last batch when cut within its last two batches', () => {
    const { model, ends } = life(false);
    for (let at = ends[1]!; at <= ends[3]!; at++) {
      const zeroed = model.copy();
      zeroed.damage(segment, (content) => {
        content.fill(0, at);
      });
      const result = verdict(zeroed);
      if (at < usedBefore(model.content(segment), ends[2]!)) {
        // The vote written after the third batch proves that batch durable.
        expectRefusal(result, segment);
      } else {
        expect(result).not.toBeInstanceOf(QuorateError);
        const { entries } = result as { entries: number };
        if (entries === 6) expect(at).toBeLessThan(ends[3]!);
        else expect(entries).toBe(8);
      }
      const shorter = model.copy();
      shorter.damage(segment, (content) => content.slice(0, at));
      expectRefusal(verdict(shorter), segment);
      const repaired = verdict(shorter, true);
      expect(repaired).not.toBeInstanceOf(QuorateError);
    }
  });

  it('is rejected if batches are swapped, duplicated or misplaced', () => {
    const { model, ends } = life(true);
    const [first, second, third] = ends as [number, number, number];
    const changes: ((content: Uint8Array) => void)[] = [
      // One batch overwrites another.
      (content) => content.copyWithin(second, first, second),
      (content) => content.copyWithin(first, second, third),
      // Two batches are swapped.
      (content) => {
        const kept = content.slice(first, second);
        content.copyWithin(first, second, third);
        content.set(kept, third - kept.length);
      },
      // An old block over a new one.
      (content) => content.copyWithin(third, 4096, 4096 + 512),
    ];
    for (const change of changes) {
      const copy = model.copy();
      copy.damage(segment, (content) => {
        change(content);
      });
      expectRefusal(verdict(copy), segment);
    }
  });

  it('ignores stale batches after the end marker, as in a recycled file', () => {
    const { model, ends } = life(true);
    const old = model.content(segment).slice();
    const copy = model.copy();
    // Simulate a recycled file by copying old batches to after the log's end marker.
    copy.damage(segment, (content) => {
      content.set(old.subarray(4096, ends[3]!), ends[3]! + 64);
    });
    expect(verdict(copy)).toEqual(whole);
  });

  it('is rejected if its first or a middle segment is missing', () => {
    const model = new DiskModel();
    const { log, disk } = opened(model, options);
    log.openGroup(0);
    for (let index = 1; index <= 30; index++) {
      log.append({ group: 0, entries: entriesOf(0, index, index, 1, 500) });
      log.flush();
      model.settle(disk);
    }
    const files = [...model.names.keys()].filter((path) => path.endsWith('.log')).sort();
    expect(files.length).toBeGreaterThan(4);
    for (const lost of files.slice(0, -1)) {
      const copy = model.copy();
      copy.names.delete(lost);
      const result = open(copy, options);
      expectRefusal(result);
      const repaired = open(copy, { ...options, repair: true });
      expect(repaired).not.toBeInstanceOf(QuorateError);
      expect((repaired as Opened).log.isSuspect(0)).toBe(true);
    }
    const unused = model.copy();
    unused.names.delete(files[files.length - 1]!);
    expect(open(unused, options)).not.toBeInstanceOf(QuorateError);
  });

  it('is rejected if the magic of a segment or of the identity file is wrong', () => {
    const { model } = life(true);
    const other = new DiskModel();
    opened(other, options);
    for (const path of [segment, votePath, 'identity']) {
      const copy = model.copy();
      copy.damage(path, (content) => {
        content[0]! ^= 1;
      });
      const result = open(copy, options);
      if (path === segment || path === 'identity') {
        expect(result).toBeInstanceOf(QuorateError);
      }
    }
  });
});

describe('a corrupt vote file, which holds two alternately written copies of the votes', () => {
  it('is rejected if any byte of the newer copy is flipped, but accepted if the older copy is corrupt', () => {
    const { model } = life(true);
    const verdicts: string[] = [];
    for (const slot of [0, 2 ** 20]) {
      const results = new Set<string>();
      for (let at = slot; at < slot + 40 + 25; at++) {
        const copy = model.copy();
        copy.damage(votePath, (content) => {
          content[at]! ^= 0x04;
        });
        const result = verdict(copy);
        if (result instanceof QuorateError) expect(result.code).toBe('vote-damaged');
        else expect(result).toEqual(whole);
        results.add(result instanceof QuorateError ? result.code : 'whole');
        // Repair mode recovers the votes from the log, which also records each one.
        expect(verdict(copy, true)).toEqual(whole);
      }
      expect(results.size).toBe(1);
      verdicts.push(...results);
    }
    expect(verdicts.sort()).toEqual(['vote-damaged', 'whole']);
  });

  it('is rejected if both copies are zeroed, and repair restores the votes from the log', () => {
    const { model } = life(true);
    const zeroed = model.copy();
    zeroed.damage(votePath, (content) => {
      content.fill(0);
    });
    const removed = model.copy();
    removed.names.delete(votePath);
    const result = verdict(zeroed);
    expect(result).toBeInstanceOf(QuorateError);
    expect((result as QuorateError).code).toBe('vote-damaged');
    expect(verdict(zeroed, true)).toEqual(whole);
  });

  it('falls back to the previous vote if a write is torn at any byte', () => {
    const { model, last } = life(true);
    const { log, disk } = last;
    log.append({ group: 0, entries: [], hardState: { term: 9, vote: 3, commit: 0 } });
    log.flush();
    const [operation] = disk.take();
    const { task } = operation!;
    if (task.type !== 'write' || task.path !== votePath) throw new Error('no vote is written');
    const bytes = task.buffers[0]!;
    for (let length = 0; length <= bytes.length; length++) {
      const copy = model.copy();
      copy.perform({ ...task, buffers: [bytes.slice(0, length)] });
      const result = verdict(copy);
      expect(result).not.toBeInstanceOf(QuorateError);
      const { vote } = result as { vote: string };
      expect(['4/2', '9/3']).toContain(vote);
      if (vote === '4/2') expect(length).toBeLessThan(bytes.length);
    }
  });
});

describe('disk errors', () => {
  it('at any operation are reported with their code, and no acknowledged write is lost', () => {
    for (const code of ['disk-failed', 'disk-full', 'disk-sync-failed', 'short-write'] as const) {
      for (let nth = 1; nth < 40; nth++) {
        const model = new DiskModel();
        const { log, disk } = opened(model, options);
        const from = model.operations;
        model.fault = (_, count) => (count === from + nth ? code : undefined);
        log.openGroup(0);
        let acknowledged = 0;
        for (let index = 1; index <= 12; index++) {
          const hardState = { term: index, vote: 1, commit: 0 };
          const entries = entriesOf(0, index, index, index, 600);
          const ticket = log.append({ group: 0, entries, hardState });
          log.flush();
          model.settle(disk);
          log.tick();
          model.settle(disk);
          if (log.durableTicket >= ticket) acknowledged = index;
          else expect(log.fault ?? log.space).not.toBe('enough');
        }
        if (log.fault !== undefined) expect(log.fault.code).toBe(code);
        else expect(acknowledged).toBe(12);
        model.fault = () => undefined;
        const again = opened(model.copy(), options);
        const found = allEntries(again, model, 0);
        expect(found.length).toBeGreaterThanOrEqual(acknowledged);
        const wanted = found.map((_, i) => entry(0, i + 1, i + 1, 600));
        expect(sameEntries(found, wanted)).toBe(true);
        expect(again.log.group(0)?.hardState.term ?? 0).toBeGreaterThanOrEqual(acknowledged);
      }
    }
  });
});
