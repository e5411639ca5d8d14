/**
 * Works out where an S3 bucket is and how to sign for it, from the options, the application's SDK
 * client and the environment, in that order. Messages never quote a value that may hold a credential.
 */
import { isIP } from 'node:net';
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import type { BucketCredentials, BucketOptions } from '../../ports/bucket.ts';

export interface S3Settings {
  /** `s3://BUCKET/PREFIX` */
  readonly location: string;
  /** The bucket's HTTP URL, without a trailing slash. */
  readonly base: string;
  /** Whether the bucket is in a custom endpoint's path only because no setting said otherwise. */
  readonly isPathStyleAssumed: boolean;
  /** The flags of `quorate restore` for the settings that its environment may lack. */
  readonly flags: readonly string[];
  /** Empty, or ends in a slash. */
  readonly prefix: string;
  readonly region: string;
  /** The headers of every request, and the additional ones of an upload. */
  readonly headers: Headers;
  readonly uploadHeaders: Headers;
  credentials(): Promise<BucketCredentials>;
}

type Environment = Readonly<Record<string, string | undefined>>;
type Headers = Readonly<Record<string, string>>;
type ClientConfig = Readonly<Record<string, unknown>>;

/** The domains of AWS's partitions, by the start of their regions' names. The others use amazonaws.com. */
const partitionDomains = [
  ['cn-', 'amazonaws.com.cn'],
  ['eusc-', 'amazonaws.eu'],
  ['us-iso-', 'c2s.ic.gov'],
  ['us-isob-', 'sc2s.sgov.gov'],
  ['eu-isoe-', 'cloud.adc-e.uk'],
  ['us-isof-', 'csp.hci.ic.gov'],
] as const;

export function invalidBucket(text: string, cause?: unknown): QuorateError {
  return new QuorateError('invalid-config', text, {
    cause,
    details: { setting: 'cluster.bucket' },
  });
}

/** @throws QuorateError `invalid-config` */
export async function s3Settings(options: BucketOptions, env: Environment): Promise<S3Settings> {
  if (typeof options.url !== 'string')
    throw invalidBucket("`cluster.bucket` needs a `url`, such as 's3://my-bucket/shop'");
  const { name, folders } = parseUrl(options.url.trim());
  const config = options.client ? configOf(options.client) : undefined;
  const region = await regionOf(options, config, env);
  const { flags, ...base } = await baseOf(options, { name, region, config }, env);
  const encryption = encryptionOf(options);
  return {
    location: `s3://${[name, ...folders].join('/')}`,
    ...base,
    flags: [...flags, ...encryption.flags],
    uploadHeaders: encryption.uploadHeaders,
    prefix: folders.map((folder) => `${folder}/`).join(''),
    region,
    credentials: credentialsOf(options, config, env),
  };
}

export function parseUrl(url: string, scheme = 's3'): { name: string; folders: string[] } {
  const [, name = '', path = ''] = new RegExp(`^${scheme}://([^/]*)(.*)$`, 'is').exec(url) ?? [];
  const folders = path.split('/').filter((folder) => folder !== '');
  if (!/^[a-z0-9][\w.-]*$/i.test(name) || /[?#]/.test(path)) {
    const settings = scheme === 's3' ? '`endpoint`, `region` and `credentials`' : '`client`';
    throw invalidBucket(
      `the URL in \`cluster.bucket\` must have the form ${scheme}://BUCKET/PREFIX, without credentials, a port or a query: set ${settings} separately`,
    );
  }
  if (folders.some((folder) => /^\.\.?$|[\p{Cc}\p{Cs}]/u.test(folder)))
    throw invalidBucket('the prefix in `cluster.bucket` contains ".", ".." or a control character');
  return { name, folders };
}

/** An empty variable counts as unset. Values from files often end in a line break. */
export function firstText(...values: readonly unknown[]): string | undefined {
  return values.map((value) => (typeof value === 'string' ? value.trim() : '')).find(Boolean);
}

function configOf(client: object): ClientConfig {
  const config: ClientConfig = Object(Reflect.get(client, 'config'));
  if (typeof config.credentials === 'function' && typeof config.region === 'function')
    return config;
  throw invalidBucket('`cluster.bucket.client` must be an S3Client of the AWS SDK v3');
}

/** The SDK keeps a setting either as a value or as a function that resolves to it. */
async function setting(config: ClientConfig | undefined, name: string): Promise<unknown> {
  const value = config?.[name];
  try {
    return typeof value === 'function' ? await value() : value;
  } catch (cause) {
    const reason = Object(cause).message ?? cause;
    throw invalidBucket(
      `reading \`${name}\` of \`cluster.bucket.client\` failed: ${reason}`,
      cause,
    );
  }
}

export function ambientRegion(env: Environment): string {
  return firstText(env.AWS_REGION, env.AWS_DEFAULT_REGION) ?? 'us-east-1';
}

async function regionOf(
  options: BucketOptions,
  config: ClientConfig | undefined,
  env: Environment,
): Promise<string> {
  const region =
    firstText(options.region) ?? firstText(await setting(config, 'region')) ?? ambientRegion(env);
  if (/^[\w-]+$/.test(region)) return region;
  throw invalidBucket(`the bucket's region is ${JSON.stringify(region)}: use one like "eu-west-1"`);
}

async function baseOf(
  options: BucketOptions,
  { name, region, config }: { name: string; region: string; config: ClientConfig | undefined },
  env: Environment,
): Promise<Pick<S3Settings, 'base' | 'isPathStyleAssumed' | 'flags' | 'headers'>> {
  const endpoint = firstText(options.endpoint);
  const ofClient = endpoint === undefined ? await clientEndpoint(config) : undefined;
  const custom = endpoint ?? ofClient ?? firstText(env.AWS_ENDPOINT_URL_S3, env.AWS_ENDPOINT_URL);
  const url = parseEndpoint(custom ?? (await awsEndpoint(region, config)));
  // A bucket name with dots would not match the TLS certificate.
  const fitsHost =
    /^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$/.test(name) &&
    isIP(url.hostname.replace(/^\[|\]$/g, '')) === 0 &&
    url.hostname !== 'localhost';
  const isForced = (await setting(config, 'forcePathStyle')) === true || undefined;
  const chosen = pathStyleOption(options) ?? isForced ?? pathStyleVariable(env);
  const isPathStyleAssumed =
    fitsHost && chosen === undefined && custom !== undefined && ofClient === undefined;
  const path = url.pathname.replace(/\/+$/, '');
  const isPathStyle = !fitsHost || (chosen ?? isPathStyleAssumed);
  const base = isPathStyle
    ? `${url.origin}${path}/${name}`
    : `${url.protocol}//${name}.${url.host}${path}`;
  const isCoded = (options.forcePathStyle ?? config) !== undefined;
  const flags = [
    ...((endpoint ?? ofClient) === undefined ? [] : ['--s3-endpoint', url.origin + path]),
    ...(region === ambientRegion(env) ? [] : ['--s3-region', region]),
    ...(isCoded && fitsHost && custom ? ['--s3-style', isPathStyle ? 'path' : 'host'] : []),
  ];
  // Without it, Tigris may answer from another region's stale copy. It serves under many domains, and
  // other stores ignore the header.
  const headers = custom === undefined ? {} : { 'x-tigris-consistent': 'true' };
  return { base, isPathStyleAssumed, flags, headers };
}

function encryptionOf(options: BucketOptions): Pick<S3Settings, 'uploadHeaders' | 'flags'> {
  const keyId = firstText(options.kmsKeyId);
  const kind = options.serverSideEncryption ?? (keyId && 'aws:kms');
  if (kind === undefined) return { uploadHeaders: {}, flags: [] };
  const uploadHeaders = { 'x-amz-server-side-encryption': kind };
  const flags = ['--s3-encryption', kind];
  if (keyId === undefined) return { uploadHeaders, flags };
  if (/[^!-~]/.test(keyId))
    throw wrongValue('cluster.bucket.kmsKeyId', keyId, "a KMS key's id, ARN or alias");
  if (kind === 'AES256')
    throw invalidBucket("`cluster.bucket.kmsKeyId` needs `serverSideEncryption: 'aws:kms'`");
  return {
    uploadHeaders: { ...uploadHeaders, 'x-amz-server-side-encryption-aws-kms-key-id': keyId },
    flags: [...flags, '--s3-kms-key-id', keyId],
  };
}

function pathStyleOption({ forcePathStyle }: BucketOptions): boolean | undefined {
  if (forcePathStyle == null || typeof forcePathStyle === 'boolean')
    return forcePathStyle ?? undefined;
  throw wrongValue('cluster.bucket.forcePathStyle', forcePathStyle, 'true or false');
}

/** Other programs read this variable too, so a value that is not understood counts as unset. */
function pathStyleVariable(env: Environment): boolean | undefined {
  const text = firstText(env.AWS_S3_FORCE_PATH_STYLE) ?? '';
  return /^(true|1)$/i.test(text) || (/^(false|0)$/i.test(text) ? false : undefined);
}

async function clientEndpoint(config: ClientConfig | undefined): Promise<string | undefined> {
  const endpoint = await setting(config, 'endpoint');
  // `serviceConfiguredEndpoint` is what the SDK found in its environment variables and config
  // files.
  if (!endpoint) return firstText(await setting(config, 'serviceConfiguredEndpoint'));
  if (typeof endpoint === 'string') return endpoint;
  const { protocol, hostname, port, path, pathname } = Object(endpoint);
  return `${protocol}//${hostname}${port ? `:${port}` : ''}${path ?? pathname ?? ''}`;
}

async function awsEndpoint(region: string, config: ClientConfig | undefined): Promise<string> {
  if (/[A-Z_]/.test(region) || region === 'auto')
    throw invalidBucket(
      `AWS has no region "${region}": correct it, or set the store's \`endpoint\``,
    );
  const fips = (await setting(config, 'useFipsEndpoint')) === true ? '-fips' : '';
  const dual = (await setting(config, 'useDualstackEndpoint')) === true ? '.dualstack' : '';
  const [, domain = 'amazonaws.com'] =
    partitionDomains.find(([start]) => region.startsWith(start)) ?? [];
  return `https://s3${fips}${dual}.${region}.${domain}`;
}

function parseEndpoint(endpoint: string): URL {
  const url = URL.canParse(endpoint) ? new URL(endpoint) : undefined;
  const hasExtras = url?.username || url?.password || url?.search || url?.hash;
  if (url !== undefined && /^https?:$/.test(url.protocol) && !hasExtras) return url;
  throw invalidBucket(
    "the bucket's endpoint (`endpoint`, AWS_ENDPOINT_URL_S3 or AWS_ENDPOINT_URL) must start with https:// or http://, and have no credentials or query",
  );
}

function credentialsOf(
  options: BucketOptions,
  config: ClientConfig | undefined,
  env: Environment,
): S3Settings['credentials'] {
  const given = options.credentials ?? config?.credentials;
  if (typeof given === 'function')
    return async () => checked(await given(), 'the credentials that the function returned');
  if (given === undefined && !firstText(env.AWS_ACCESS_KEY_ID, env.AWS_SECRET_ACCESS_KEY)) {
    throw invalidBucket(
      'the bucket has no credentials: set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or `credentials`. For a role or profile, pass the AWS SDK\'s `client`, as in { url, client: new S3Client() }. For a command, run it where @aws-sdk/client-s3 is installed, or after: eval "$(aws configure export-credentials --format env)"',
    );
  }
  const ambient = {
    accessKeyId: env.AWS_ACCESS_KEY_ID,
    secretAccessKey: env.AWS_SECRET_ACCESS_KEY,
    sessionToken: env.AWS_SESSION_TOKEN,
  };
  const fixed =
    given === undefined
      ? checked(ambient, 'AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY')
      : checked(given, '`cluster.bucket.credentials`');
  return async () => fixed;
}

function checked(given: unknown, source: string): BucketCredentials {
  const fields = Object(given);
  const accessKeyId = firstText(fields.accessKeyId);
  const secretAccessKey = firstText(fields.secretAccessKey);
  const sessionToken = firstText(fields.sessionToken);
  if (accessKeyId === undefined || secretAccessKey === undefined) {
    const missing = accessKeyId === undefined ? 'accessKeyId' : 'secretAccessKey';
    throw invalidBucket(`\`${missing}\` is missing from ${source}: set it, or use \`client\``);
  }
  // Check here, because the error for an invalid HTTP header would quote the credential.
  if (/[^ -~]/.test(accessKeyId + (sessionToken ?? '')))
    throw invalidBucket(`the key id or session token in ${source} is not one line of ASCII text`);
  return { accessKeyId, secretAccessKey, sessionToken };
}
