/**
 * Proves that a starting replica uses the same bucket as the members, and not a copy. It writes an
 * object, and a member looks for it. URLs and paths may therefore differ.
 */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import type { ClientPorts } from '../../client/connection.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { BucketQuestion, BucketSighting } from '../messages.ts';
import { withTimeout } from '../pacer.ts';
import { probeKey } from '../record/bucket-access.ts';
import type { ClusterRecord, Endpoint, RecordRepository } from '../record/record.ts';
import { type Access, ClusterConnection } from '../replica/cluster-connection.ts';

export interface BucketCheck {
  readonly ports: ClientPorts;
  readonly access: Access;
  readonly records: RecordRepository;
  /** Undefined if the replica's bucket has none. */
  readonly record: ClusterRecord | undefined;
  readonly endpoints: readonly Endpoint[];
  /** Whether some member is known to respond. */
  readonly isRunning: boolean;
  /** A client needs no permission to write. */
  readonly mayOnlyRead: boolean;
  readonly stop: CancelSignal;
}

const findMsMax = 250;
/** On a busy machine or a slow network, a handshake takes longer than a search may. */
const connectMsMax = 2_500;
/** Leaves time to ask the other members within the caller's timeout. */
const lookMsMax = 900;

/**
 * Resolves to false if no member has responded.
 * @throws QuorateError `wrong-cluster` if the members use another bucket
 */
export async function checkSameBucket(check: BucketCheck): Promise<boolean> {
  const { ports, records, record, endpoints } = check;
  if (endpoints.length === 0) return false;
  const connection = new ClusterConnection(ports, check.access, record?.clusterId ?? 0, endpoints);
  const sighting = await ask(check, connection).finally(() => connection.client.close());
  if (sighting === undefined) return false;
  const { isSeen, last } = sighting;
  if (isSeen === true || sighting.lacksBucket === true) return true;
  const { location } = records.access.opened;
  const matches = (own: ClusterRecord | undefined) =>
    last === undefined || (last.storeId === own?.storeId && last.epoch <= own.epoch);
  // An epoch may have begun since this replica read the record.
  if (isSeen === undefined && (matches(record) || matches(await records.read(check.stop)))) {
    const text = `no member could check that ${location} is its bucket and not a copy, so this replica relies on cluster.json`;
    ports.logger.warn({}, text);
    return true;
  }
  const text = `\`cluster.bucket\` is ${location}, but the running members use another bucket, of which this may be a copy: correct it. A separate store needs a restore with --into, and a move needs every replica to stop first`;
  throw new QuorateError('wrong-cluster', text, { details: { setting: 'cluster.bucket' } });
}

/**
 * Checks a member that had a bucket, and restarts without it. That is a rollback only while some other
 * member lacks the bucket too. The question needs no quorum, which may depend on this member.
 * @throws QuorateError `invalid-config`
 */
export async function checkRollback(
  { ports, access, stop, endpoints }: Pick<BucketCheck, 'ports' | 'access' | 'stop' | 'endpoints'>,
  clusterId: number,
): Promise<void> {
  const sightings = await Promise.all(
    endpoints.map((endpoint) => {
      const connection = new ClusterConnection(ports, access, clusterId, [endpoint]);
      return look({ ports, stop }, connection).finally(() => connection.client.close());
    }),
  );
  if (stop.aborted) throw stop.reason;
  if (!sightings.some((each) => each?.lacksBucket)) throw missingBucketError();
}

export function missingBucketError(): QuorateError {
  const text =
    '`cluster.bucket` is not set, but the store has a bucket, and this replica would end its backup: set it. To do without one, restore a backup file into a new cluster';
  return new QuorateError('invalid-config', text, { details: { setting: 'cluster.bucket' } });
}

async function ask(
  check: BucketCheck,
  connection: ClusterConnection,
): Promise<BucketSighting | undefined> {
  if (!(await connection.client.findLive(check.isRunning ? connectMsMax : findMsMax)))
    return undefined;
  try {
    return await check.records.access.whileMarked(check.stop, (id) => look(check, connection, id));
  } catch (error) {
    if (!check.mayOnlyRead || !hasCode(error, 'bucket-rejected')) throw error;
    return look(check, connection);
  }
}

async function look(
  { ports, stop }: Pick<BucketCheck, 'ports' | 'stop'>,
  connection: ClusterConnection,
  id?: string,
): Promise<BucketSighting | undefined> {
  try {
    return await connection.sighting({ type: 'look', id }, stop);
  } catch (err) {
    if (hasCode(err, 'unknown-command')) return { lacksBucket: true };
    ports.logger.debug({ err }, 'no member has checked the bucket');
    return undefined;
  }
}

/** Looks for a starting replica's object, or lets the other members do that. */
export async function lookForProbe(
  member: MemberControl,
  records: RecordRepository | undefined,
  { id, isForwarded }: BucketQuestion,
): Promise<BucketSighting> {
  if (records === undefined) return { lacksBucket: true };
  const { access, latest } = records;
  const last = latest && { storeId: latest.storeId, epoch: latest.epoch };
  if (id === undefined) return { last };
  const failed = (err: unknown): undefined =>
    void member.logger.debug({ err }, "could not look for a replica's probe");
  const own = await withTimeout(access.ports.clock, { timeoutMs: lookMsMax }, (signal) =>
    access.request(signal, (bucket, options) => bucket.get(probeKey(id), options)),
  ).then((object) => object !== undefined, failed);
  if (own !== undefined || isForwarded) return { isSeen: own, last };
  const others = member.system.members.filter(
    (each) => each.id !== member.id && member.isUp(each.id),
  );
  const question = { type: 'look', id, isForwarded: true } as const;
  const sightings = await Promise.all(
    others.map((each) => member.call<BucketSighting>(each.id, question, lookMsMax).catch(failed)),
  );
  return sightings.find((each) => each?.isSeen !== undefined) ?? { last };
}
