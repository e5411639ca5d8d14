/** MIT 6.824, Raft lab, part D: log compaction, and catching up from snapshots. */
import { describe, expect, test } from 'vitest';
import { Lab } from './lab.ts';

const unreliable = { lossRatio: 0.1, duplicationRatio: 0.1, delayTicksMax: 4 };

/** Snapshots and compacts the running members. */
function compactAll(lab: Lab): void {
  for (const id of lab.ids) {
    const { raft } = lab.member(id);
    if (raft === undefined || raft.core.log.installing) continue;
    if (lab.member(id).applies.length > 0 || lab.member(id).appends.length > 0) continue;
    if (lab.status(id).applied >= lab.status(id).firstIndex + 4) lab.member(id).compact();
  }
}

/** Reports pending snapshot transfers as failed, as a host must. */
function reportSnapshots(lab: Lab): void {
  for (const id of lab.ids) {
    const { raft } = lab.member(id);
    for (const { member, state } of raft?.status().progress ?? []) {
      if (state === 'snapshot') raft?.step({ type: 'report-snapshot', member, failed: true });
    }
  }
}

test('commits continue while all members compact their logs', () => {
  const lab = new Lab(3);
  for (let i = 0; i < 30; i++) {
    lab.agree();
    compactAll(lab);
  }
  expect(lab.status(1).firstIndex).toBeGreaterThan(25);
  expect(lab.applied(1)).toHaveLength(30);
  lab.checkSame();
});

describe('a lagging member catches up from a snapshot', () => {
  test.each([
    ['disconnected', 'reliable', 1],
    ['disconnected', 'unreliable', 2],
    ['crashed', 'reliable', 3],
    ['crashed', 'unreliable', 4],
  ] as const)('after it was %s, on the %s network, seed %i', (how, network, seed) => {
    const lab = new Lab(3, { seed });
    if (network === 'unreliable') lab.network.weather = unreliable;
    lab.agree();
    for (let round = 0; round < 12; round++) {
      const leader = lab.checkOneLeader();
      const victim = round % 3 === 1 ? leader : lab.ids.filter((id) => id !== leader)[round % 2]!;
      if (how === 'crashed') lab.crash(victim);
      else lab.disconnect(victim);
      for (let i = 0; i < 6; i++) {
        lab.agree(2);
        compactAll(lab);
      }
      if (how === 'crashed') lab.restart(victim);
      else lab.connect(victim);
      lab.runUntil('all the same', () => {
        reportSnapshots(lab);
        return new Set(lab.ids.map((id) => lab.applied(id).join())).size === 1;
      });
    }
    expect(lab.sent('snapshot').length).toBeGreaterThan(0);
    lab.checkSame();
  });
});

test('after compaction and a crash of all members, the snapshot and log restore every entry', () => {
  const lab = new Lab(3);
  for (let i = 0; i < 20; i++) {
    lab.agree();
    compactAll(lab);
  }
  lab.crash(...lab.ids);
  for (const id of lab.ids) lab.restart(id);
  lab.agree(3);
  expect(lab.applied(2)).toHaveLength(21);
  lab.checkSame();
});
