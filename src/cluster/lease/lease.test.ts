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
  expect(seenAt(3_101).watchedMs).toBe(0);
});

const usual = withLease(1, { lease: { ...terms, durationMs: 30_000, renewals: 1 } });
const totalAfter = (gapMs: number, failures: number, watchedMs = 29_000) =>
  watched({ record: usual, watchedMs, seenMs: 0, failures }, usual, gapMs)!.watchedMs;

test('a failed read costs only its interval, and a slow one counts', () => {
  expect([totalAfter(4_500, 2), totalAfter(10_000, 0)]).toEqual([29_000, 39_000]);
});

test('after an outage, the cluster has twelve seconds to renew', () => {
  expect([totalAfter(6_000, 3), totalAfter(10_001, 0)]).toEqual([18_000, 18_000]);
  expect(totalAfter(60_000, 0, 7_000)).toBe(7_000);
});

test('after a restart, the cluster has a third of its lease to renew', () => {
  const totals = [7_000, 29_000].map((savedMs) => watched(undefined, usual, 0, savedMs)!.watchedMs);
  expect(totals).toEqual([7_000, 20_000]);
});

test('a restarted replica continues its own recovery at once', () => {
  const record = withLease(2, { lease: { ...terms, renewals: 2, isRevoked: true } });
  expect(hasExpired(watched(undefined, record, 0, terms.durationMs)!)).toBe(true);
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
    watchedMs: 0,
    failures: 0,
    seenMs: 9,
  });
});

test.each<[string, ClusterRecord | undefined]>([
  ['a missing record', undefined],
  ['a record without a lease', firstRecord('s', 1, 'a')],
  ['a seal', withLease(1, { state: 'sealed' })],
])('%s ends the watch', (_, record) => {
  expect(watched(watched(undefined, withLease(1), 0), record, 9)).toBeUndefined();
});
