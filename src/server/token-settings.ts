/** Parses `--auth-token` in etcd's syntax: simple tokens, or JWTs signed with key files. */
import { durationMs } from '../base/duration.ts';
import { invalid } from '../base/invalid.ts';
import type { TokenOptions } from '../kv/logins.ts';
import { settled } from '../ports/settled.ts';
import type { Signing } from '../ports/signing.ts';
import type { TextFiles } from '../ports/text-files.ts';
import type { ServerSettings } from './settings/settings.ts';

/** etcd's default lifetime of a JWT. */
const jwtTtlMs = 300_000;

/** Parses the setting and loads its key files. Throws `invalid-config` or `file-not-found`. */
export async function tokenOptions(
  { signing, textFiles }: { readonly signing: Signing; readonly textFiles: TextFiles },
  { authToken, authTokenTtlMs }: Pick<ServerSettings, 'authToken' | 'authTokenTtlMs'>,
): Promise<TokenOptions> {
  const [kind, ...options] = authToken.split(',');
  if (kind === 'simple') return { ttlSeconds: authTokenTtlMs / 1_000 };
  if (kind !== 'jwt') throw invalid(`auth-token must be simple or jwt,…, not "${kind}"`);
  const given = new Map(
    options.map((option) => {
      const at = option.indexOf('=');
      return [option.slice(0, at), option.slice(at + 1)] as const;
    }),
  );
  const known = ['sign-method', 'pub-key', 'priv-key', 'ttl'];
  const unknown = [...given.keys()].find((name) => !known.includes(name));
  if (unknown !== undefined) throw invalid(`auth-token: jwt has no option "${unknown}"`);
  const algorithm = given.get('sign-method');
  if (algorithm === undefined) throw invalid('auth-token: jwt needs sign-method=');
  const read = async (name: string): Promise<string | undefined> => {
    const path = given.get(name);
    return path === undefined ? undefined : settled((answer) => textFiles.read(path, answer));
  };
  const [publicKey, privateKey] = await Promise.all([read('pub-key'), read('priv-key')]);
  const ttl = given.get('ttl');
  return {
    ttlSeconds: (ttl === undefined ? jwtTtlMs : durationMs(ttl, 'auth-token: ttl')) / 1_000,
    signer: signing.signer({
      algorithm,
      ...(publicKey === undefined ? {} : { publicKey }),
      ...(privateKey === undefined ? {} : { privateKey }),
    }),
  };
}
