/** Which changes of the leader a member reports. */
import { expect, it } from 'vitest';
import type { Kv } from '../kv/api.ts';
import type { Member } from '../member/member.ts';
import { Timeline } from './timeline.ts';

it('records the elections that it saw, with names, and not the leader that it finds after a start', () => {
  const core = { leader: 0 };
  const member = {
    members: () => [1, 2].map((id) => ({ id, name: `m${id}` })),
    onMembership: () => () => {},
    engine: {
      system: { state: { groups: [{ name: 'kv' }] } },
      replica: () => ({ raft: { core } }),
    },
  } as unknown as Member;
  const onLeadership: Kv['onLeadership'] = (listener) => {
    for (const [leader, term] of [
      [0, 4],
      [1, 4],
      [0, 5],
      [2, 5],
    ] as const) {
      core.leader = leader;
      listener({ isLeader: false, leaderId: BigInt(leader), term });
    }
    return () => {};
  };
  const timeline = new Timeline({ wallMs: () => 0 });
  timeline.follow(member, { onLeadership });
  expect(timeline.events).toMatchObject([
    { text: 'lost' },
    { text: 'elected', facts: { leaderName: 'm2', term: 5 } },
  ]);
});
