/** When a follower passes reads to its leader or lets itself lag, and what it tells the leader. */
import { expect, it } from 'vitest';
import { FollowerPolicy } from '../../../src/kv/store/follower-policy.ts';
import { decodeForwarded, encodeForwarded } from '../../../src/kv/store/forwarded-request.ts';
import { getCounter } from '../../../src/primitives/counter.ts';
import { getKey } from '../../../src/primitives/keys.ts';
import { encodeMessage, messageKinds } from '../../../src/primitives/native/protocol.ts';
import { ManualClock } from '../../../src/store/backends/manual-clock.ts';
import { numbers } from '../support/rig.ts';

function follower() {
  const clock = new ManualClock(0);
  const watches = { watchCount: 0 };
  const policy = new FollowerPolicy(clock, watches);
  policy.hasCaughtUp = true;
  return { clock, watches, policy };
}

function reads(names = [getKey.name], key = ''): Uint8Array {
  const calls = names.map((name) => [name, key, 0]);
  return encodeMessage(messageKinds.queries, JSON.stringify({ calls }));
}

it('passes a batch to the leader only if it reads nothing but keys and counters', () => {
  const { policy } = follower();
  expect(policy.readsOnLeader(reads([getKey.name, getCounter.name]))).toBe(true);
  expect(policy.readsOnLeader(reads([getKey.name, 'other']))).toBe(false);
});

it('passes at most 16 reads and 4 KiB to the leader', () => {
  const { policy } = follower();
  const ofCount = (count: number) => reads(numbers(count).map(() => getKey.name));
  const overhead = reads([getKey.name], 'k'.repeat(4_000)).length - 4_000;
  const ofBytes = (size: number) => reads([getKey.name], 'k'.repeat(size - overhead));
  const requests = [ofCount(16), ofCount(17), ofBytes(4_096), ofBytes(4_097)];
  expect(requests.map((each) => policy.readsOnLeader(each))).toEqual([true, false, true, false]);
});

it('reads locally for one second after the leader declines a read', async () => {
  const { policy, clock } = follower();
  policy.preferLocalReads();
  await clock.advance(999);
  expect(policy.readsOnLeader(reads())).toBe(false);
  await clock.advance(1);
  expect(policy.readsOnLeader(reads())).toBe(true);
});

it.each([
  { requests: 50, ms: 1_000, watchCount: 0, mayLag: true },
  { requests: 50, ms: 1_000, watchCount: 1, mayLag: false },
  { requests: 49, ms: 1_000, watchCount: 0, mayLag: false },
  { requests: 99, ms: 999, watchCount: 0, mayLag: false },
  { requests: 99, ms: 2_000, watchCount: 0, mayLag: false },
])(
  'mayLag is $mayLag after $requests requests in $ms ms with $watchCount watches',
  async ({ requests, ms, watchCount, mayLag }) => {
    const { policy, clock, watches } = follower();
    watches.watchCount = watchCount;
    await clock.advance(5_000);
    expect(numbers(requests).map(() => policy.countRequest())).not.toContain(true);
    await clock.advance(ms);
    expect(policy.countRequest()).toBe(mayLag);
    await clock.advance(2_000);
    expect(policy.countRequest()).toBe(false);
  },
);

it('a forwarded request keeps its sender and its authenticated user, or their absence', () => {
  const senders = [false, true].map((mayLag) => ({ member: 2, term: 7, mayLag }));
  for (const sender of [undefined, ...senders])
    for (const caller of [undefined, { user: 'zoë', revision: 3 }]) {
      const sent = encodeForwarded({ sender, caller, request: Uint8Array.of(1, 2) });
      const { request, ...rest } = decodeForwarded(sent);
      expect([rest, [...request]]).toEqual([{ sender, caller }, [1, 2]]);
    }
});

it('recognizes point reads whatever their keys contain, and counts repeated calls', () => {
  const { policy } = follower();
  for (const key of ['"', '\\', '",0],["other","', 'é\n\u2028'])
    expect(policy.readsOnLeader(reads([getKey.name], key)), key).toBe(true);
  const repeated = (count: number) =>
    encodeMessage(messageKinds.queries, `{"calls":[["get","k",0]${',0'.repeat(count)}]}`);
  expect([15, 16].map((count) => policy.readsOnLeader(repeated(count)))).toEqual([true, false]);
});
