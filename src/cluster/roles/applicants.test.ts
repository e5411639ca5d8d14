import { expect, test } from 'vitest';
import type { Application } from '../messages.ts';
import { Applicants } from './applicants.ts';

function applicantsWith(joins: Application['joins'], admittedAs?: string): Applicants {
  const applicants = new Applicants();
  const application = { zone: 'z', host: 'h', joins } as Application;
  Object.assign(applicants.see('a', 100), { application, admittedAs });
  applicants.see('a member that only asks', 100);
  return applicants;
}

test('an applicant is a client until it is admitted, and a candidate unless it never joins', () => {
  const counts = (each: Applicants) => [
    each.clients.length,
    each.hasCandidate,
    each.admitted().length,
  ];
  expect(counts(applicantsWith('never'))).toEqual([1, false, 0]);
  expect(counts(applicantsWith('if-needed'))).toEqual([1, true, 0]);
  expect(counts(applicantsWith('if-needed', 'web'))).toEqual([0, true, 1]);
});

test('an admitted one counts as a starting member until it has joined', () => {
  const applicants = applicantsWith('always', 'web');
  applicants.expire(100, ['other']);
  expect(applicants.admitted()).toMatchObject([
    { name: 'web', zone: 'z', host: 'h', state: 'starting', isVoter: false },
  ]);
  applicants.expire(100, ['other', 'web']);
  expect([applicants.admitted(), applicants.hasCandidate]).toEqual([[], false]);
});

test('one that withdraws, or is quiet for several seconds, is forgotten', () => {
  const applicants = applicantsWith('never');
  expect(applicants.see('a', 200)).toMatchObject({ sinceMs: 100, seenMs: 200 });
  applicants.expire(1_700, []);
  expect(applicants.clients).toHaveLength(1);
  applicants.expire(6_200, []);
  expect(applicants.clients).toHaveLength(0);
  const other = applicantsWith('never');
  other.withdraw('a');
  expect(other.clients).toHaveLength(0);
});

test('past 10,000 replicas, only new ones are rejected', () => {
  const applicants = new Applicants();
  for (let at = 0; at < 10_000; at++) applicants.see(String(at), 0);
  expect(applicants.see('0', 1).seenMs).toBe(1);
  expect(() => applicants.see('new', 1)).toThrow(
    expect.objectContaining({
      code: 'over-quota',
      message: 'a cluster serves at most 10000 replicas',
    }),
  );
});
