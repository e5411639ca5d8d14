import { expect, test } from 'vitest';
import { type ClusterRecord, firstRecord } from './record.ts';
import { failedPartner, type PartnerView } from './takeover.ts';

/** Whom member 1 would take over from, after every other member has failed. */
function partnerOf(record: Partial<ClusterRecord>, view: Partial<PartnerView> = {}) {
  const roles = { revision: 1, store: 'store' };
  const usual = { self: 1, roles, voters: [1, 2], isIntact: true, hasFailed: () => true };
  return failedPartner({ ...usual, ...view }, { ...firstRecord('store', 1, 'a'), ...record });
}

test('only a voter that the record names takes over, and only from a failed one', () => {
  expect(partnerOf({ pair: [1, 2] })).toBe(2);
  expect(partnerOf({ sole: 1 })).toBe(2);
  expect(partnerOf({})).toBeUndefined();
  expect(partnerOf({ sole: 2 })).toBeUndefined();
  expect(partnerOf({ pair: [2, 3] })).toBeUndefined();
  expect(partnerOf({ pair: [1, 2] }, { hasFailed: () => false })).toBeUndefined();
  expect(partnerOf({ sole: 1 }, { voters: [1] })).toBeUndefined();
});

test('a voter that has diverged or lost part of a log does not take over', () => {
  expect(partnerOf({ pair: [1, 2] }, { isIntact: false })).toBeUndefined();
});

test('a sole voter does not take over through a record that its assignment does not name', () => {
  expect(partnerOf({ sole: 1, storeId: 'other' })).toBeUndefined();
});
