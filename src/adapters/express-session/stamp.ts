/** A stamp names the contents of a session as its browser last saw them, without revealing them. */
import type { Crypto } from '../../ports/crypto.ts';
import { jsonText } from '../../store/values/formats.ts';

export type Stamper = (id: string, contents: string) => string;

const encoder = new TextEncoder();
const stampBytes = 16;

/** Everything but a rolling expiry. It is the same for a library's object and for its stored JSON. */
export function contentsOf(session: { readonly cookie?: unknown }): string {
  const { cookie } = session;
  const { originalMaxAge, expires, path, domain, secure, httpOnly, sameSite } = Object(cookie);
  // express-session derives the age from the clock, so it drifts by milliseconds.
  const lifetime = originalMaxAge ? Math.round(originalMaxAge / 1000) : expires;
  return jsonText([dataOf(session), lifetime, path, domain, secure, httpOnly, sameSite]);
}

export const cookieSettingsOf = ({ cookie }: { readonly cookie?: unknown }): string =>
  contentsOf({ cookie });

/** A rest pattern is slow for the accessors of `FieldUse`. */
function dataOf(session: object): object {
  const data: Record<string, unknown> = {};
  // An assignment to this name would set the prototype, unless the field exists.
  if (Object.hasOwn(session, '__proto__'))
    Object.defineProperty(data, '__proto__', { writable: true, enumerable: true });
  for (const name of Object.keys(session))
    if (name !== 'cookie') data[name] = Reflect.get(session, name);
  return data;
}

/** @param secret text, bytes or a `KeyObject`, or a list whose first entry signs */
export function stamperOf(crypto: Pick<Crypto, 'hmacSha256'>, secret: unknown): Stamper {
  const first = Array.isArray(secret) ? secret[0] : secret;
  const bytes = typeof first === 'string' ? encoder.encode(first) : (first.export?.() ?? first);
  // A derived key, so that no stamp can pass for a cookie's signature.
  const key = crypto.hmacSha256(bytes, encoder.encode('quorate session stamp'));
  return (id, contents) =>
    crypto
      .hmacSha256(key, encoder.encode(`${id}\n${contents}`))
      .subarray(0, stampBytes)
      .toHex();
}

/** The value of a cookie that needs no decoding. */
export function cookieOf(header: unknown, name: string): string | undefined {
  if (typeof header !== 'string') return undefined;
  const start = `${name}=`;
  for (let at = header.indexOf(start); at >= 0; at = header.indexOf(start, at + 1)) {
    if (header.slice(header.lastIndexOf(';', at) + 1, at).trim() !== '') continue;
    const end = header.indexOf(';', at);
    return header.slice(at + start.length, end < 0 ? undefined : end).trimEnd();
  }
  return undefined;
}
