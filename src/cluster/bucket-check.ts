/**
 * Proves that a starting replica uses the same bucket as the members, and not a copy. It writes an
 * object, and a member looks for it. URLs and paths may therefore differ.
 */
import type { CancelSignal } from '../base/cancel-signal.ts';
import { QuorateError } from '../base/errors.ts';
import type { ClientPorts } from '../client/connection.ts';
import { type Access, ClusterConnection } from './cluster-connection.ts';
import type { MemberControl } from './member-control.ts';
import type { BucketQuestion, BucketSighting } from './messages.ts';
import { withTimeout } from './pacer.ts';
import type { ClusterRecord, Endpoint, RecordRepository } from './record.ts';

export interface BucketCheck {
  readonly ports: ClientPorts;
  readonly access: Access;
  readonly records: RecordRepository;
  /** Undefined if the replica's bucket has none. */
  readonly record: ClusterRecord | undefined;
  readonly endpoints: readonly Endpoint[];
  readonly stop: CancelSignal;
}

const findMsMax = 250;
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
  const matches =
    last === undefined || (last.storeId === record?.storeId && last.epoch <= record.epoch);
  if (isSeen === undefined && matches) {
    const text = `no member could check that ${location} is its bucket and not a copy, so this replica relies on cluster.json`;
    ports.logger.warn({}, text);
    return true;
  }
  const text = `\`cluster.bucket\` is ${location}, but the running members use another bucket, of which this may be a copy: correct it. For a separate store, use quorate restore --into. To move the store, stop every replica before you copy the bucket`;
  throw new QuorateError('wrong-cluster', text, { details: { setting: 'cluster.bucket' } });
}

async function ask(
  { ports, records: { access }, stop }: BucketCheck,
  connection: ClusterConnection,
): Promise<BucketSighting | undefined> {
  if (!(await connection.client.findLive(findMsMax))) return undefined;
  const id = access.randomId();
  const key = probeKey(id);
  const isWritten = await access
    .request(stop, (bucket, options) => bucket.put(key, Uint8Array.of(1), options))
    .then(
      () => true,
      (error: unknown) => {
        // A client may have only the permission to read.
        if (!hasCode(error, 'bucket-rejected')) throw error;
        return false;
      },
    );
  try {
    return await connection.sighting({ type: 'look', id: isWritten ? id : undefined }, stop);
  } catch (err) {
    if (hasCode(err, 'unknown-command')) return { lacksBucket: true };
    // A member of release 0.4 doesn't know the request.
    if (hasCode(err, 'malformed-message')) return {};
    ports.logger.debug({ err }, 'no member has checked the bucket');
    return undefined;
  } finally {
    if (isWritten)
      await access.request(undefined, (bucket, options) => bucket.delete(key, options));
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
  if (own !== undefined || isForwarded || !member.knows('release-0.5'))
    return { isSeen: own, last };
  const others = member.system.members.filter(
    (each) => each.id !== member.id && member.isUp(each.id),
  );
  const question = { type: 'look', id, isForwarded: true } as const;
  const sightings = await Promise.all(
    others.map((each) => member.call<BucketSighting>(each.id, question, lookMsMax).catch(failed)),
  );
  return sightings.find((each) => each?.isSeen !== undefined) ?? { last };
}

function probeKey(id: string): string {
  return `probe/${id}`;
}

function hasCode(error: unknown, code: QuorateError['code']): boolean {
  return error instanceof QuorateError && error.code === code;
}
