import { expect, it } from 'vitest';
import { untilMembership } from './until-membership.ts';

function hostThat(closed: Promise<unknown>) {
  const listeners = new Set<() => void>();
  return {
    closed,
    listeners,
    after: () => () => {},
    onMembership(listener: () => void) {
      listeners.add(listener);
      return () => listeners.delete(listener);
    },
  };
}

it('resolves when a change satisfies the condition', async () => {
  const host = hostThat(new Promise(() => {}));
  let holds = false;
  const found = untilMembership(host, () => holds, { limitMs: 1 });
  holds = true;
  for (const listener of host.listeners) listener();
  expect(await found).toBe('holds');
  expect(host.listeners.size).toBe(0);
});

it('rejects once the member has stopped', async () => {
  const host = hostThat(Promise.resolve());
  const found = untilMembership(host, () => false, { limitMs: 1 });
  await expect(found).rejects.toMatchObject({ code: 'closing' });
  expect(host.listeners.size).toBe(0);
});
