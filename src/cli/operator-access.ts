/** Connection flags of the operator commands, for both servers and embedded members. */
import { durationMs } from '../base/duration.ts';
import { connect, readAccess } from '../client.ts';
import { connectOperator, type Operator, QuorateError } from '../store.ts';
import { accessKinds, secretsOf } from './access-flags.ts';
import { type FlagKinds, type ParsedFlags, parseFlags } from './flags.ts';
import { textLogger } from './text-logger.ts';

/** The flags, for {@link parseFlags}. */
const operatorKinds = {
  ...accessKinds,
  endpoints: 'text',
  bucket: 'text',
  user: 'text',
  password: 'text',
  'allow-insecure': 'switch',
  timeout: 'text',
  json: 'switch',
} as const;

/** The flags' help text. */
export const operatorUsage = `  --endpoints URL,…      Quorate or etcd servers (http://127.0.0.1:2379, or ETCDCTL_ENDPOINTS)
  --member HOST:PORT,…   embedded members to connect to instead (or QUORATE_MEMBER)
  --bucket URL           find the embedded members through their cluster.bucket
  --secret-file FILE     file with the embedded members' secret, if one is set; may be repeated
  --secret-env NAME      variable with that secret (default: QUORATE_SECRET; with --bucket, also STORE_SECRET)
  --user NAME:PASSWORD   credentials (or ETCDCTL_USER); --password may be given separately
  --allow-insecure       send that password to another host without TLS
  --ca-file, --cert-file, --key-file FILE   PEM files for TLS
  --timeout 5s           request timeout
  --json                 print JSON`;

const downAdvice =
  "The store was not shut down. If its replicas are gone, new ones with recover: 'auto' bring it back within two leases. Otherwise, quorate restore with the same --bucket shows what a restore would lose";
const timeoutDefault = '5s';
const endpointsDefault = '127.0.0.1:2379';
/** Short, so that a dead process's lock is released soon. */
const sessionTtlMs = 10_000;

type Flags<Own extends FlagKinds> = ParsedFlags<Own & typeof operatorKinds>['flags'];

/**
 * Parses the flags, connects, runs `work`, and closes the connection.
 * @param own the command's own flags, in addition to the connection flags
 */
export async function asOperator<Own extends FlagKinds>(
  args: readonly string[],
  own: Own,
  work: (
    operator: Operator,
    given: { readonly flags: Flags<Own>; readonly positionals: readonly string[] },
  ) => Promise<number>,
): Promise<number> {
  const given = parseFlags(args, { ...own, ...operatorKinds });
  const flags = given.flags as Flags<Own>;
  const operator = await connectWith(flags as Flags<Record<never, never>>);
  try {
    return await work(operator, { flags, positionals: given.positionals });
  } catch (error) {
    throw withHint(withCause(error, flags), flags);
  } finally {
    await operator.close();
  }
}

async function connectWith(flags: Flags<Record<never, never>>): Promise<Operator> {
  const { 'ca-file': caFile, 'cert-file': certFile, 'key-file': keyFile } = flags;
  const files = {
    ...optionalField('caFile', caFile ?? environmentValue('CACERT')),
    ...optionalField('certFile', certFile ?? environmentValue('CERT')),
    ...optionalField('keyFile', keyFile ?? environmentValue('KEY')),
  };
  const access = { ...(await secretsOf(flags)), ...(await readAccess(files)) };
  const timeoutMs = durationMs(flags.timeout ?? timeoutDefault, '-timeout');
  const shared = {
    timeoutMs,
    sessionTtlMs,
    logger: textLogger('error', (line) => console.error(line)),
  };
  if (flags.bucket !== undefined) {
    if (flags.endpoints !== undefined || flags.member !== undefined)
      throw new QuorateError(
        'invalid-config',
        '--bucket cannot be used with --endpoints or --member',
      );
    const { findCluster } = await import('../cluster.ts');
    const found = await findCluster({ bucket: flags.bucket, ...access });
    if (found.endpoints.length === 0)
      throw new QuorateError(
        'no-leader',
        'the cluster is stopped and its backup is sealed: start a replica',
      );
    return connectOperator({ client: connect({ ...found, logger: shared.logger }), ...shared });
  }
  const members = flags.member ?? (flags.endpoints ? undefined : process.env.QUORATE_MEMBER);
  if (members !== undefined) {
    if (flags.endpoints !== undefined) {
      throw new QuorateError('invalid-config', '--endpoints and --member cannot be used together');
    }
    const client = connect({ endpoints: splitList(members), ...access, logger: shared.logger });
    return connectOperator({ client, ...shared });
  }
  const tls = access.tls?.credentials;
  const scheme = tls === undefined ? 'http' : 'https';
  const endpoints = splitList(flags.endpoints ?? environmentValue('ENDPOINTS') ?? endpointsDefault);
  const user = flags.user ?? environmentValue('USER');
  return connectOperator({
    endpoints: endpoints.map((each) => (each.includes('://') ? each : `${scheme}://${each}`)),
    ...(tls === undefined ? {} : { tls }),
    allowInsecure: flags['allow-insecure'],
    ...(user === undefined
      ? {}
      : { user: userOf(user, flags.password ?? environmentValue('PASSWORD')) }),
    ...shared,
  });
}

/** Also reads etcdctl's environment variables, which users may have set already. */
function environmentValue(name: string): string | undefined {
  return process.env[`QUORATE_${name}`] ?? process.env[`ETCDCTL_${name}`];
}

function optionalField<Name extends string>(name: Name, value: string | undefined) {
  return (value === undefined ? {} : { [name]: value }) as { readonly [Key in Name]?: string };
}

function splitList(text: string): string[] {
  return text
    .split(',')
    .map((each) => each.trim())
    .filter((each) => each !== '');
}

/** Parses `NAME:PASSWORD`, or a name with a separately supplied password. */
export function userOf(
  user: string,
  password: string | undefined,
): { readonly name: string; readonly password: string } {
  if (password !== undefined) return { name: user, password };
  const at = user.indexOf(':');
  if (at > 0) return { name: user.slice(0, at), password: user.slice(at + 1) };
  throw new QuorateError(
    'invalid-config',
    'missing password: use --user NAME:PASSWORD or --password',
  );
}

/** Adds a hint if the default address fails: the user may have an embedded cluster instead. */
function withHint(error: unknown, flags: Flags<Record<never, never>>): unknown {
  const { endpoints, member, bucket } = flags;
  const hasExplicitTarget = [
    endpoints,
    member,
    bucket,
    process.env.QUORATE_MEMBER,
    environmentValue('ENDPOINTS'),
  ].some((each) => each !== undefined);
  const isRefused = error instanceof QuorateError && error.code === 'connection-refused';
  if (hasExplicitTarget || !isRefused) return error;
  const text =
    `no server is listening on ${endpointsDefault}: specify one with --endpoints URL, or ` +
    'an embedded member with --member HOST:PORT';
  return new QuorateError(error.code, text, { cause: error });
}

/** Adds the underlying cause to a timeout error, which says little by itself. */
function withCause(error: unknown, { bucket }: Flags<Record<never, never>>): unknown {
  if (!(error instanceof QuorateError) || error.code !== 'timeout') return error;
  const { cause, message, maybeApplied } = error;
  if (!(cause instanceof Error)) return error;
  const isDown = bucket !== undefined && /^(connection|host)-/.test(Object(cause).code);
  const text = `${message}: ${cause.message}${isDown ? `. ${downAdvice}` : ''}`;
  return new QuorateError('timeout', text, { cause, maybeApplied });
}
