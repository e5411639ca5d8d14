/** Which errors a member records as an outcome, and which ones a client retries. */
import { expect, it } from 'vitest';
import { type ErrorCode, errorCodes, QuorateError } from '../../../src/base/errors.ts';
import { isRejection as isOutcome } from '../../../src/primitives/native/rejections.ts';
import { failing, rejects, rig } from '../support/rig.ts';

const codes = Object.keys(errorCodes).sort() as ErrorCode[];

it("errors of a member's own disk, data or process are classified as local failures, never as a command's replicated result", () => {
  const local = codes.filter((code) => !isOutcome(new QuorateError(code, 'injected')));
  expect(local.join(' ')).toBe(
    'closing disk-failed disk-full disk-sync-failed file-not-found file-too-large format-too-new machine-failed member-failed permission-denied short-write store-damaged too-many-files unsupported-platform version-mismatch',
  );
});

it('retries a read after network, leadership, overload and stale auth token errors, and no others', async () => {
  const t = rig();
  const retried: string[] = [];
  for (const code of codes) {
    const attempts = [failing(code), async () => retried.push(code)];
    await t.within(
      100,
      t.store.core.client.retry({}, () => attempts.shift()!()).catch(() => {}),
    );
  }
  expect(retried.join(' ')).toBe(
    'auth-revision-old connection-lost connection-refused connection-reset connection-timeout host-unreachable invalid-auth-token leader-changed leadership-lost learner-unsupported name-not-resolved no-leader not-leader over-quota request-canceled request-timed-out request-timed-out-apply-slow request-timed-out-connection-lost request-timed-out-leader-failure rpc-unavailable server-stopped socket-failed timeout too-many-calls too-many-requests transferring unhealthy-cluster unreachable',
  );
});

it.each<ErrorCode>([
  'lock-lost',
  'request-too-large',
  'message-too-large',
  'too-many-operations',
  'access-denied',
  'reserved-key',
  'step-limit',
  'item-exists',
  'native-store-required',
  'malformed-message',
  'subscriber-behind',
])('result() fails instead of retrying after the permanent error %s', async (code) => {
  const t = rig();
  await t.queue.push(1, { id: 'a' });
  t.inject('outcomes', failing(code));
  await rejects(t.within(1_000, t.queue.result('a')), code);
});
