import { expect, test } from 'vitest';
import { untilCounted } from './readiness.ts';

/** A newly added member that is not a voter yet. */
function added() {
  const listeners = new Set<() => void>();
  const kv = { isVoter: false, isLearner: false };
  const onMembership = (listener: () => void) => {
    listeners.add(listener);
    return () => void listeners.delete(listener);
  };
  return { kv, listeners, member: { onMembership } };
}

test('waits until a newly added member is a voter', async () => {
  const { kv, member, listeners } = added();
  const counted = untilCounted(kv, member, new AbortController().signal);
  for (const listener of listeners) listener();
  expect(listeners.size).toBe(1);
  kv.isVoter = true;
  for (const listener of listeners) listener();
  await counted;
  expect(listeners.size).toBe(0);
});

test.each(['before', 'meanwhile'])(
  'the wait for a new member to become a voter rejects when its signal is aborted (%s)',
  async (when) => {
    const { kv, member, listeners } = added();
    const controller = new AbortController();
    if (when === 'before') controller.abort('the server ends');
    const counted = untilCounted(kv, member, controller.signal);
    controller.abort('the server ends');
    await expect(counted).rejects.toBe('the server ends');
    expect(listeners.size).toBe(0);
  },
);
