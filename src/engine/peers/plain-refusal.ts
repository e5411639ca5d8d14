/** The fixed response of a self-managing member with TLS to a connection without it. */
import { ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import { writeError } from './coded-error.ts';
import { Outbox } from './outbox.ts';

/** A rejection of the peer protocol, without a proof. */
export function plainRefusal(clusterId: number): readonly Uint8Array[] {
  const error = new QuorateError('tls-failed', `cluster ${clusterId} requires TLS`);
  const outbox = new Outbox();
  outbox.frame('refusal', writeError(new ByteWriter(), error).bytes(new Uint8Array(0)).finish());
  return outbox.take();
}

/** The cluster that has sent {@link plainRefusal}, if that is what the error is. */
export function clusterRequiringTls(error: unknown): number | undefined {
  const found = hasCode(error, 'tls-failed') && /cluster (\d+) requires TLS/.exec(error.message);
  return found ? Number(found[1]) : undefined;
}
