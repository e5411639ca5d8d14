import { expect, test } from 'vitest';
import { Contact } from './contact.ts';

/** This member, and two other voters, of which the last is dead. */
function contacting() {
  const peer = { nowMs: 10_000, silentMs: 0, isUp: true };
  const contact = new Contact({
    nowMs: () => peer.nowMs,
    voters: () => [{ silentMs: 0, isUp: true }, peer, { silentMs: peer.nowMs, isUp: false }],
  });
  const step = (change: Partial<typeof peer>, blockedMs = 0, failAfterMs = 3_000) => {
    Object.assign(peer, change);
    contact.step(blockedMs, failAfterMs);
    return contact.excusedMs(0);
  };
  return { contact, step };
}

test('an outage lasts from when a majority was last heard until it is heard again', () => {
  const { contact, step } = contacting();
  expect(step({ silentMs: 1_499 })).toBe(0);
  expect(step({ nowMs: 10_001, silentMs: 1_500 })).toBe(1_500);
  expect(step({ nowMs: 11_001, silentMs: 2_500 })).toBe(2_500);
  expect(step({ nowMs: 11_501, silentMs: 0 })).toBe(3_000);
  expect(step({ nowMs: 20_000 })).toBe(3_000);
  expect([contact.excusedMs(11_001), contact.excusedMs(12_000)]).toEqual([500, 0]);
});

test('a lost connection shows at once, and silence sooner with a short failAfterMs', () => {
  expect(contacting().step({ isUp: false, silentMs: 10 })).toBe(10);
  expect(contacting().step({ silentMs: 600 }, 0, 1_200)).toBe(600);
  expect(contacting().step({ silentMs: 499 }, 0, 100)).toBe(0);
});

test('pauses add up, and count once if they overlap an outage', () => {
  const { step } = contacting();
  expect(step({}, 300)).toBe(300);
  expect(step({ nowMs: 15_000, silentMs: 2_100 }, 2_000)).toBe(2_400);
});

test('only the latest outages are remembered', () => {
  const { step } = contacting();
  const totals = Array.from({ length: 100 }, (_, at) => step({ nowMs: 1_000 * (at + 1) }, 300));
  expect(totals.at(-1)).toBe(64 * 300);
});
