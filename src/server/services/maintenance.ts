/** Handlers for etcd's Maintenance service: status, alarms, hashes, snapshots and leadership. */

import { create } from '@bufbuild/protobuf';
import { QuorateError } from '../../base/errors.ts';
import { clusterVersion, etcdVersion } from '../../base/etcd-version.ts';
import { exact } from '../../etcd/convert/requests.ts';
import { headerOf, toldQuota } from '../../etcd/convert/responses.ts';
import { wantsPeerReport, withPeerReport } from '../../etcd/peer-report.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { Alarm, AlarmType } from '../../kv/api.ts';
import { optionsOf, type ServiceHost } from './context.ts';
import type { Handlers } from './registry.ts';
import { streamHandler } from './stream-handler.ts';

const alarmTypes: readonly (AlarmType | undefined)[] = [undefined, 'no-space', 'corrupt'];
const alarmActions = ['get', 'activate', 'deactivate'] as const;
/** A snapshot ends with a SHA-256 checksum. */
const checksumBytes = 32;
const downgradeActions = ['validate', 'enable', 'cancel'] as const;

type Maintenance = Handlers<typeof pb.Maintenance>;

export function maintenanceHandlers(host: ServiceHost): Maintenance {
  return { ...memberHandlers(host), ...dataHandlers(host) };
}

/** Handlers for a member's status and its role in the cluster. */
function memberHandlers(
  host: ServiceHost,
): Pick<Maintenance, 'alarm' | 'status' | 'moveLeader' | 'downgrade'> {
  const { kv } = host;
  return {
    async alarm({ action, memberID: memberId, alarm }, call) {
      const options = await optionsOf(host, call);
      const wanted = alarmActions[action];
      if (wanted === undefined || alarm >= alarmTypes.length) {
        throw new QuorateError('malformed-message', 'unknown alarm type or action');
      }
      const request = { action: wanted, memberId, alarm: alarmTypes[alarm] };
      const alarms = await kv.alarm(request, options);
      return create(pb.AlarmResponseSchema, {
        header: headerOf(kv.header()),
        alarms: alarms.map(alarmOf),
      });
    },

    async status(request, call) {
      const options = await optionsOf(host, call, 'serve');
      const status = await kv.status(options);
      const errors: string[] = [];
      if (status.errors.includes('no-leader')) errors.push('etcdserver: no leader');
      errors.push(...status.alarms.map(textOfAlarm), ...(status.quarantines ?? []));
      const response = create(pb.StatusResponseSchema, {
        header: headerOf(kv.header()),
        version: etcdVersion,
        storageVersion: clusterVersion,
        dbSize: BigInt(status.dbSizeBytes),
        dbSizeInUse: BigInt(status.dbSizeInUseBytes),
        dbSizeQuota: BigInt(toldQuota(status.dbSizeQuotaBytes)),
        leader: status.leader,
        raftIndex: BigInt(status.raftIndex),
        raftTerm: BigInt(status.raftTerm),
        raftAppliedIndex: BigInt(status.raftAppliedIndex),
        isLearner: status.isLearner,
        downgradeInfo: create(pb.DowngradeInfoSchema),
        errors,
      });
      return wantsPeerReport(request) ? withPeerReport(response, status.members ?? []) : response;
    },

    async moveLeader({ targetID }, call) {
      await kv.moveLeader(targetID, await optionsOf(host, call));
      return create(pb.MoveLeaderResponseSchema);
    },

    async downgrade({ action, version }, call) {
      const options = await optionsOf(host, call);
      const wanted = downgradeActions[action];
      if (wanted === undefined) {
        throw new QuorateError('malformed-message', 'unknown downgrade action');
      }
      const current = await kv.downgrade({ action: wanted, version }, options);
      return create(pb.DowngradeResponseSchema, {
        header: headerOf(kv.header()),
        version: current,
      });
    },
  };
}

/** Handlers for a member's data: disk usage, hashes and snapshots. */
function dataHandlers(
  host: ServiceHost,
): Pick<Maintenance, 'defragment' | 'hash' | 'hashKV' | 'snapshot'> {
  const { kv } = host;
  return {
    async defragment(_request, call) {
      await kv.defragment(await optionsOf(host, call));
      return create(pb.DefragmentResponseSchema);
    },

    async hash(_request, call) {
      const hash = await kv.hash(await optionsOf(host, call));
      return create(pb.HashResponseSchema, { header: headerOf(kv.header()), hash });
    },

    async hashKV({ revision }, call) {
      const found = await kv.hashKv(exact(revision), await optionsOf(host, call));
      return create(pb.HashKVResponseSchema, {
        header: headerOf(kv.header()),
        hash: found.hash,
        compactRevision: BigInt(found.compactRevision),
        hashRevision: BigInt(found.hashRevision),
      });
    },

    snapshot: streamHandler(async function* (_request: pb.SnapshotRequest, call) {
      const { sizeBytes, chunks } = await kv.snapshot(await optionsOf(host, call, 'serve'));
      // As in etcd, responses have no header, and the remaining size excludes the trailing
      // checksum.
      let remaining = sizeBytes - checksumBytes;
      for await (const blob of chunks) {
        remaining -= blob.length;
        yield create(pb.SnapshotResponseSchema, {
          blob,
          remainingBytes: BigInt(Math.max(0, remaining)),
          version: clusterVersion,
        });
      }
    }),
  };
}

function alarmOf({ memberId, alarm }: Alarm): pb.AlarmMember {
  const type = alarm === 'no-space' ? pb.AlarmType.NOSPACE : pb.AlarmType.CORRUPT;
  return create(pb.AlarmMemberSchema, { memberID: memberId, alarm: type });
}

/** Formats an alarm as Go prints the message, to match etcd's list of errors. */
function textOfAlarm({ memberId, alarm }: Alarm): string {
  return `memberID:${memberId} alarm:${alarm === 'no-space' ? 'NOSPACE' : 'CORRUPT'} `;
}
