/** The `secret` option of members and clients: one secret, or several during a rotation. */
import { QuorateError } from '../base/errors.ts';
import type { Mac } from '../engine/peers/handshake.ts';
import type { Crypto } from '../ports/crypto.ts';

/** The most secrets in a list, because each can cost a connection attempt. */
const secretsMax = 8;

/** Secrets are never part of the message. @throws QuorateError `invalid-config` */
export function checkSecrets(secret: unknown): void {
  if (secret === undefined) return;
  const list: unknown[] = Array.isArray(secret) ? secret : [secret];
  const wrong = list.findIndex((each) => typeof each !== 'string' || each === '');
  if (wrong < 0 && list.length > 0 && list.length <= secretsMax) return;
  const subject = Array.isArray(secret) ? `entry ${wrong}` : 'it';
  const problem = wrong < 0 ? `it has ${list.length}` : `${subject} is empty or not a string`;
  const text = `\`secret\` must be a string or a list of 1 to ${secretsMax} strings, but ${problem}`;
  throw new QuorateError('invalid-config', text, { details: { setting: 'secret' } });
}

/** A MAC for each secret, in order. */
export function macsOf(
  crypto: Pick<Crypto, 'hmacSha256'>,
  secret: string | readonly string[] | undefined,
): readonly Mac[] | undefined {
  if (secret === undefined) return undefined;
  return [...new Set(Array.isArray(secret) ? secret : [String(secret)])].map((each) => {
    const key = new TextEncoder().encode(each);
    return (bytes) => crypto.hmacSha256(key, bytes);
  });
}
