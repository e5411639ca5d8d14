import { expect, test } from 'vitest';
import { type ClusterRecord, firstRecord } from '../record/record.ts';
import { hasExpired, type Renewal, recordedTerms, steadySince, watched } from './lease.ts';

const terms = { durationMs: 5_000, sessionTtlMs: 2_000 };
const withLease = (renewals: number, fields: Partial<ClusterRecord> = {}): ClusterRecord => ({
  ...firstRecord('s', 1, 'a'),
  lease: { ...terms, renewals },
  ...fields,
});

test('terms are steady only while this coordinator alone renews, and offers the same ones', () => {
  const last: Renewal = { record: withLease(4), terms, untilMs: 0, steadySinceMs: 70 };
  expect(steadySince(last, withLease(4), { ...terms })).toBe(70);
  expect(steadySince(undefined, withLease(4), terms)).toBeUndefined();
  expect(steadySince(last, withLease(5), terms)).toBeUndefined();
  expect(steadySince(last, firstRecord('s', 1, 'a'), terms)).toBeUndefined();
  expect(steadySince(last, withLease(4), { ...terms, durationMs: 1 })).toBeUndefined();
  expect(steadySince(last, withLease(4), { ...terms, sessionTtlMs: 1 })).toBeUndefined();
});

test('the recorded terms cover earlier grants and their sessions', () => {
  const wanted = { durationMs: 1_000, sessionTtlMs: 3_000 };
  expect(recordedTerms(wanted, undefined, 0)).toEqual(wanted);
  expect(recordedTerms(wanted, terms, 6_999)).toEqual({ durationMs: 5_000, sessionTtlMs: 3_000 });
  expect(recordedTerms(terms, wanted, 0)).toEqual({ durationMs: 5_000, sessionTtlMs: 3_000 });
  expect(recordedTerms(wanted, terms, 7_000)).toEqual(wanted);
});

test('a lease expires once it has been seen unchanged for its duration', () => {
  const seenAt = (...times: number[]) =>
    times.reduce(
      (watch, nowMs) => watched(watch, withLease(1), nowMs),
      watched(undefined, withLease(1), 100),
    )!;
  expect(hasExpired(seenAt(3_100, 5_099))).toBe(false);
  expect(hasExpired(seenAt(3_100, 5_100))).toBe(true);
  expect(seenAt(3_101).sinceMs).toBe(3_101);
});

test('a slow read continues the watch, up to a third of the lease', () => {
  const record = withLease(1, { lease: { ...terms, durationMs: 30_000, renewals: 1 } });
  const sinceMs = (nowMs: number) => watched(watched(undefined, record, 0), record, nowMs)!.sinceMs;
  expect([sinceMs(10_000), sinceMs(10_001)]).toEqual([0, 10_001]);
});

test.each<[string, ClusterRecord]>([
  ['a renewal', withLease(2)],
  ['a takeover', withLease(1, { epoch: 2 })],
  ['a change of the voters', withLease(1, { revision: 1 })],
  ['another store', withLease(1, { storeId: 'other' })],
  ['another backup', withLease(1, { archive: 'other' })],
])('%s restarts the watch', (_, record) => {
  expect(watched(watched(undefined, withLease(1), 0), record, 9)).toEqual({
    record,
    sinceMs: 9,
    seenMs: 9,
  });
});

test.each<[string, ClusterRecord | undefined]>([
  ['a failed read', undefined],
  ['a record without a lease', firstRecord('s', 1, 'a')],
  ['a seal', withLease(1, { state: 'sealed' })],
])('%s ends the watch', (_, record) => {
  expect(watched(watched(undefined, withLease(1), 0), record, 9)).toBeUndefined();
});
