/** Console calls for leadership, membership, compaction and alarms. */
import type { ClusterMember } from '../kv/api.ts';
import type { StoreCalls } from './call.ts';

export const clusterCalls: StoreCalls = {
  'move-leader': {
    needs: 'write',
    async run(fields, { kv, options }) {
      await kv.moveLeader(fields.id('member'), { ...options, passOn: true });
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
      await kv.memberPromote(fields.id('member'), options);
      return {};
    },
  },

  'remove-member': {
    needs: 'write',
    async run(fields, { kv, options }) {
      await kv.memberRemove(fields.id('member'), options);
      return {};
    },
  },

  compact: {
    needs: 'write',
    async run(fields, { kv, options }) {
      const request = { type: 'compact', revision: fields.whole('revision') } as const;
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

/** What the new member is to be started with, as `etcdctl member add` prints it. */
function initialCluster(members: readonly ClusterMember[]): string {
  return members
    .flatMap(({ name, peerUrls }) => peerUrls.map((url) => `${name || 'NEW'}=${url}`))
    .join();
}
