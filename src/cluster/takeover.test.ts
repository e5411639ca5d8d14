import { expect, test } from 'vitest';
import { SYSTEM_GROUP } from '../engine/ids.ts';
import type { Member } from '../member/member.ts';
import type { ClusterRecord } from './record.ts';
import { failedPartner } from './takeover.ts';

const storeGroup = 7;

/** Whom member 1 would take over from, after member 2 has been silent for a minute. */
function partnerOf({ quarantines = [] as object[], suspect = [] as number[] }) {
  const engine = {
    peers: { silentMs: () => 60_000, isUp: () => false },
    log: { isSuspect: (group: number) => suspect.includes(group) },
    system: { state: { groups: [{ id: storeGroup }] } },
    quarantines,
  };
  const record = { pair: [1, 2] } as unknown as ClusterRecord;
  return failedPartner({ id: 1, engine } as unknown as Member, record, 3_000);
}

test('a voter takes over only if it has not diverged and has lost no part of any log', () => {
  expect(partnerOf({})).toBe(2);
  expect(partnerOf({ quarantines: [{ group: storeGroup }] })).toBeUndefined();
  expect(partnerOf({ suspect: [storeGroup] })).toBeUndefined();
  expect(partnerOf({ suspect: [SYSTEM_GROUP] })).toBeUndefined();
});
