/**
 * Proves that `tls` is why a replica cannot connect. A failed handshake alone may come from whatever
 * now has a dead member's address. So the replica also dials without TLS and without credentials. Every
 * member rejects that, but in a way that shows its cluster and whether it uses TLS.
 */
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import { clusterRequiringTls } from '../../engine/peers/plain-refusal.ts';
import type { Endpoint } from '../record/record.ts';
import type { SurvivorHost } from '../recovery/survivors.ts';
import { type Access, ClusterConnection } from '../replica/cluster-connection.ts';
import { messageOf } from '../replica/notices.ts';

/** A member rejects a certificate by closing the connection, which a network fault may do once. */
const rounds = 3;
const askMsMax = 1_000;

/** Whether a request timed out because its connections were closed. */
export function wasDropped(error: unknown): boolean {
  const { cause } = Object(error);
  return hasCode(cause, 'connection-lost') || hasCode(cause, 'connection-reset');
}

/**
 * @param clusterId 0 for any cluster
 * @throws QuorateError `tls-failed`
 */
export async function checkTls(
  host: SurvivorHost,
  clusterId: number,
  endpoints: readonly Endpoint[],
): Promise<void> {
  const found = await Promise.all(endpoints.map((each) => mismatch(host, clusterId, each)));
  const at = found.findIndex((reason) => reason !== undefined);
  if (at < 0) return;
  const text = `\`tls\` does not match that of the member at ${endpoints[at]!.address}, ${found[at]}. Correct it. To switch TLS on or off, stop every replica first`;
  throw new QuorateError('tls-failed', text, { details: { setting: 'tls' } });
}

async function mismatch(
  { ports, access }: SurvivorHost,
  clusterId: number,
  endpoint: Endpoint,
): Promise<string | undefined> {
  const failureOf = async (used: Access): Promise<unknown> => {
    const connection = new ClusterConnection(ports, used, clusterId, [endpoint]);
    const [asked] = await Promise.allSettled([connection.position({ timeoutMs: askMsMax })]);
    await connection.client.close();
    return asked.status === 'rejected' ? asked.reason : undefined;
  };
  for (let round = 0; ; round++) {
    const plain = await failureOf({});
    if (plain === undefined || hasCode(plain, 'wrong-secret'))
      return access.tls && 'which does not use TLS';
    const reached = clusterRequiringTls(plain);
    if (reached === undefined || (clusterId !== 0 && reached !== clusterId)) return undefined;
    if (access.tls === undefined) return 'which requires TLS';
    if (round === rounds) return "which rejects this replica's certificate";
    const own = await failureOf(access);
    if (hasCode(own, 'tls-failed')) return `with which the handshake fails (${messageOf(own)})`;
    if (!wasDropped(own)) return undefined;
  }
}
