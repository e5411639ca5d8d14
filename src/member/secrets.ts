/** The `secret` option of members and clients: one secret, or several during a rotation. */
import { QuorateError } from '../base/errors.ts';
import type { Mac } from '../engine/peers/handshake.ts';
import type { Crypto } from '../ports/crypto.ts';

/** The most secrets in a list, because each can cost a connection attempt. */
const secretsMax = 8;

/** Secrets are never part of the message. @throws QuorateError `invalid-config` */
export function checkSecrets(secret: unknown): void {
  if (!Array.isArray(secret)) return;
  const wrong = secret.findIndex((each) => typeof each !== 'string' || each === '');
  if (wrong < 0 && secret.length > 0 && secret.length <= secretsMax) return;
  const problem = wrong < 0 ? `it has ${secret.length}` : `entry ${wrong} is empty or not a string`;
  const text = `\`secret\` must be a string or a list of 1 to ${secretsMax} strings, but ${problem}`;
  throw new QuorateError('invalid-config', text, { details: { setting: 'secret' } });
}

/**
 * A MAC for each secret, in order. A list also gets one for its entries joined by commas, which is
 * how release 0.3 read it. That admits nobody new: whoever knows that text knows every entry.
 */
export function macsOf(
  crypto: Pick<Crypto, 'hmacSha256'>,
  secret: string | readonly string[] | undefined,
): readonly Mac[] | undefined {
  if (secret === undefined) return undefined;
  return [...new Set([secret, String(secret)].flat())].map((each) => {
    const key = new TextEncoder().encode(each);
    return (bytes) => crypto.hmacSha256(key, bytes);
  });
}

/** Describes a `secret` that is no text, and so would become a word that anyone can guess. */
export function guessableSecret(secret: unknown): string | undefined {
  const isObject = typeof secret === 'object' && secret !== null && !Array.isArray(secret);
  const text = isObject && !('toString' in secret) ? '[object Object]' : String(secret);
  const isWord = secret === null || typeof secret === 'boolean' || Number.isNaN(secret);
  if (!isWord && !(isObject && /^\[object \w+\]$/.test(text))) return undefined;
  return `\`secret\` is not text, so the password would be "${text}": set it to a long random text, or leave it out`;
}
