/** Console updates include the members' current roles or no roles, and never wait long for them. */
import { expect, test, vi } from 'vitest';
import type { ManagedStatus } from '../member/cluster/manager.ts';
import type { Clock } from '../ports/clock.ts';
import { RolesPoller } from './roles-poller.ts';

const status: ManagedStatus = { roles: [], clients: 2, failuresTolerated: 1 };

function setUp(isManaged: boolean) {
  const time = { nowMs: 0, expire: () => {} };
  const clock: Pick<Clock, 'monotonicMs' | 'after'> = {
    monotonicMs: () => time.nowMs,
    after: (_ms, callback) => {
      time.expire = callback;
      return () => {};
    },
  };
  const fetch = vi.fn<() => Promise<ManagedStatus | undefined>>();
  return { time, fetch, poller: new RolesPoller(clock as Clock, fetch, isManaged) };
}

test("concurrent console viewers share one request for the replicas' roles", async () => {
  const { fetch, poller } = setUp(false);
  fetch.mockResolvedValue(status);
  const seen = [...(await Promise.all([poller.current(), poller.current()]))];
  expect([...seen, await poller.current()]).toEqual(Array(3).fill({ managed: status }));
  expect(fetch).toHaveBeenCalledTimes(1);
});

test('a hanging request for the replicas\' roles returns the cached roles at first, and "unknown" once they are stale', async () => {
  const { time, fetch, poller } = setUp(false);
  fetch.mockResolvedValueOnce(status).mockReturnValue(new Promise(() => {}));
  await poller.current();
  time.nowMs = 1_000;
  const waiting = poller.current();
  time.expire();
  expect(await waiting).toEqual({ managed: status });
  time.nowMs = 3_000;
  expect(await poller.current()).toEqual({ managed: 'unknown' });
  expect(fetch).toHaveBeenCalledTimes(2);
});

test.each([
  [true, { managed: 'unknown' }],
  [false, {}],
])(
  'a failed request reports the roles as "unknown" only if the cluster manages its own membership (%s)',
  async (isManaged, expected) => {
    const { fetch, poller } = setUp(isManaged);
    fetch.mockRejectedValue(new Error('no leader'));
    expect(await poller.current()).toEqual(expected);
  },
);
