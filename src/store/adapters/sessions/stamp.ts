/** A stamp names the contents of a session as its browser last saw them, without revealing them. */
import { hexOf } from '../../../base/hex.ts';
import type { Crypto } from '../../../ports/crypto.ts';
import { jsonText } from '../../keys/formats.ts';

export type Stamper = (id: string, contents: string) => string;

const encoder = new TextEncoder();
const stampBytes = 16;

/** Everything but a rolling expiry. It is the same for a library's object and for its stored JSON. */
export function contentsOf({ cookie, ...data }: { readonly cookie?: unknown }): string {
  const { originalMaxAge, expires, path, domain, secure, httpOnly, sameSite } = Object(cookie);
  // express-session derives the age from the clock, so it drifts by milliseconds.
  const lifetime = originalMaxAge ? Math.round(originalMaxAge / 1000) : expires;
  return jsonText([data, lifetime, path, domain, secure, httpOnly, sameSite]);
}

/** @param secret text, bytes or a `KeyObject`, or a list whose first entry signs */
export function stamperOf(crypto: Pick<Crypto, 'hmacSha256'>, secret: unknown): Stamper {
  const first = Array.isArray(secret) ? secret[0] : secret;
  const bytes = typeof first === 'string' ? encoder.encode(first) : (first.export?.() ?? first);
  // A derived key, so that no stamp can pass for a cookie's signature.
  const key = crypto.hmacSha256(bytes, encoder.encode('quorate session stamp'));
  return (id, contents) =>
    hexOf(crypto.hmacSha256(key, encoder.encode(`${id}\n${contents}`)).subarray(0, stampBytes));
}

/** The value of a cookie that needs no decoding. */
export function cookieOf(header: unknown, name: string): string | undefined {
  for (const part of typeof header === 'string' ? header.split(';') : []) {
    const pair = part.trim();
    if (pair.startsWith(`${name}=`)) return pair.slice(name.length + 1);
  }
  return undefined;
}
