/** Console calls for leadership, membership, compaction and alarms. */
import type { CallOptions, ClusterMember, Kv } from '../kv/api.ts';
import { findMember } from '../member/cluster/member-lookup.ts';
import type { StoreCalls } from './call.ts';
import type { Fields } from './fields.ts';

export const clusterCalls: StoreCalls = {
  'move-leader': {
    needs: 'write',
    async run(fields, { kv, options }) {
      await kv.moveLeader(await memberOf(fields, kv, options), { ...options, passOn: true });
      return {};
    },
  },

  'add-member': {
    needs: 'write',
    async run(fields, { kv, options }) {
      const request = { peerUrls: [fields.text('peerUrl')], isLearner: fields.flag('learner') };
      const { member, members } = await kv.memberAdd(request, options);
      return { id: String(member.id), initialCluster: initialCluster(members) };
    },
  },

  'promote-member': {
    needs: 'write',
    async run(fields, { kv, options }) {
      await kv.memberPromote(await memberOf(fields, kv, options), options);
      return {};
    },
  },

  'remove-member': {
    needs: 'write',
    async run(fields, { kv, options }) {
      const force = fields.flag('force');
      await kv.memberRemove(await memberOf(fields, kv, options), { ...options, force });
      return {};
    },
  },

  compact: {
    needs: 'write',
    async run(fields, { kv, options }) {
      const request = { type: 'compact', revision: fields.integer('revision') } as const;
      return kv.compact({ ...request, physical: false }, options);
    },
  },

  'disarm-alarm': {
    needs: 'write',
    async run(fields, { kv, options }) {
      const alarm = fields.oneOf('alarm', ['no-space', 'corrupt']);
      const request = { action: 'deactivate', memberId: fields.id('member'), alarm } as const;
      await kv.alarm(request, options);
      return {};
    },
  },
};

/** Resolves the `member` field: a name, or a 64-bit id in decimal or hexadecimal. */
async function memberOf(fields: Fields, kv: Kv, options: CallOptions): Promise<bigint> {
  const reference = fields.text('member');
  const members = await kv.memberList(options);
  const candidates = members.map(({ id, name }) => ({ longId: id, name }));
  return findMember(candidates, reference)?.longId ?? fields.id('member');
}

/** The new member's `--initial-cluster` value, as `etcdctl member add` prints it. */
function initialCluster(members: readonly ClusterMember[]): string {
  return members
    .flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name || 'NEW'}=${url}`))
    .join();
}
