/**
 * Lets a member that cannot use its bucket read and swap the record through another member. A replica
 * with valid credentials can then replace those whose credentials were revoked.
 */
import { QuorateError } from '../../base/errors.ts';
import type { MemberId } from '../../raft/entry.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { RecordRequest } from '../messages.ts';
import type { RecordRepository, RecordRoute } from './record.ts';

interface Relayed {
  readonly text?: string;
  readonly version?: string;
  readonly isSwapped?: boolean;
}

const relayMsMax = 3_000;

/** A route through each connected member. */
export function relayRoutes(member: MemberControl): RecordRoute[] {
  const others = member.system.members.filter(({ id }) => id !== member.id && member.isUp(id));
  return others.map(({ id }) => routeThrough(member, id));
}

function routeThrough(member: MemberControl, id: MemberId): RecordRoute {
  const send = (request: RecordRequest) => member.call<Relayed>(id, request, relayMsMax);
  return {
    via: id,
    get: async () => {
      const { text, version } = await send({ type: 'get-record' });
      return { bytes: new TextEncoder().encode(text), version: version! };
    },
    swap: async (bytes, expected) => {
      const text = new TextDecoder().decode(bytes);
      return (await send({ type: 'swap-record', text, expected })).isSwapped === true;
    },
  };
}

/** @throws QuorateError `bucket-failed`, `bucket-rejected` */
export async function answerRelay(
  member: MemberControl,
  records: RecordRepository | undefined,
  request: RecordRequest,
): Promise<Relayed> {
  const unusable = () =>
    new QuorateError('bucket-failed', 'this member cannot use the record either');
  // Only this cluster's record is relayed, and never recreated: the caller may use another bucket.
  if (records?.access.isHealthy !== true || records.latest?.clusterId !== member.clusterId)
    throw unusable();
  const { ownRoute } = records;
  if (request.type === 'swap-record') {
    const bytes = new TextEncoder().encode(request.text);
    return { isSwapped: await ownRoute.swap(bytes, request.expected, member.stopped) };
  }
  const object = await ownRoute.get(member.stopped);
  if (object === undefined) throw unusable();
  return { text: new TextDecoder().decode(object.bytes), version: object.version };
}
