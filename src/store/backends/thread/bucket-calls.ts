/**
 * Lets the worker thread use the parts of `cluster.bucket` that are the application's code, and so
 * stay on the main thread. An SDK client or a credentials function only supplies settings, and the
 * worker sends the requests. A `Bucket` receives every call.
 */

import { type CancelSignal, whenFired } from '../../../base/cancel-signal.ts';
import { QuorateError } from '../../../base/errors.ts';
import { adaptBucket } from '../../../ports/application-bucket.ts';
import { type Bucket, type BucketOptions, bucketMethods } from '../../../ports/bucket.ts';
import type { Clock } from '../../../ports/clock.ts';
import { accessSourceOf, cloudOf, isCloudClient } from '../../../ports/cloud-client.ts';
import { endOfTurn } from '../../../ports/sleep.ts';
import { movable } from './cloning.ts';
import { withLastCredentials } from './last-credentials.ts';
import type { HostedBucket, MainChannel, WorkerChannel } from './protocol.ts';

/** What the S3 bucket reads from an SDK client's `config`. */
const clientSettings = [
  'credentials',
  'region',
  'endpoint',
  'serviceConfiguredEndpoint',
  'forcePathStyle',
  'useFipsEndpoint',
  'useDualstackEndpoint',
];
/** The fields of credentials and endpoints. They may be getters, which cloning would drop. */
const settingFields = [
  ...['accessKeyId', 'secretAccessKey', 'sessionToken', 'expiration'],
  ...['protocol', 'hostname', 'port', 'path', 'pathname'],
];
const copyBytesPerTurn = 1 << 20;

/** Splits a bucket into what can be cloned, and a description of the rest. */
export function splitBucket(spec: unknown): { cloned: object; hosted: HostedBucket } | undefined {
  if (typeof spec !== 'object' || spec === null) return undefined;
  const methods = bucketMethods.filter((name) => typeof Reflect.get(spec, name) === 'function');
  if (methods.length > 0) return { cloned: {}, hosted: { methods } };
  const { client, credentials, ...rest } = spec as BucketOptions;
  const hasCredentials = typeof credentials === 'function';
  const hasClient = typeof client === 'object' && client !== null;
  const cloud = cloudOf(rest.url);
  const lendsAccess = cloud !== undefined && isCloudClient(cloud, client);
  const config = Object(Object(client).config);
  const settings = clientSettings.filter((name) => config[name] !== undefined);
  return {
    cloned: {
      ...rest,
      credentials: hasCredentials ? undefined : plainSetting(credentials),
      client: hasClient ? undefined : client,
    },
    hosted: {
      methods,
      hasCredentials,
      lendsAccess,
      ...(hasClient ? { clientSettings: settings } : {}),
    },
  };
}

/** Runs on the main thread. */
export function serveBucket(channel: MainChannel, spec: unknown, clock: Clock): void {
  // Each request's bytes arrive as a copy.
  const bucket = adaptBucket(spec as Bucket, (bytes) => bytes);
  const options = spec as BucketOptions;
  const cloud = cloudOf(options.url);
  const access = cloud && accessSourceOf(cloud, options.client, clock);
  const resolved = async (value: unknown) =>
    plainSetting(typeof value === 'function' ? await value() : value);
  channel.serve({
    bucketCredentials: () => guarded(() => resolved(options.credentials)),
    bucketAccess: () => guarded(access!),
    bucketSetting: (name) => guarded(() => resolved(Object(options.client).config[name])),
    bucketGet: (key, { signal }) =>
      guarded(async () => {
        const object = await bucket.get(key, { signal });
        if (object === undefined) return undefined;
        return { bytes: await copyInSlices(object.bytes, clock), version: object.version };
      }),
    bucketPut: ({ key, bytes }, { signal }) =>
      guarded(async () => void (await bucket.put(key, bytes, { signal }))),
    bucketSwap: ({ key, bytes, expected }, { signal }) =>
      guarded(() => bucket.swap(key, bytes, expected, { signal })),
    bucketList: ({ prefix, ...range }, { signal }) =>
      guarded(() => bucket.list(prefix, { ...range, signal })),
    bucketDelete: (key, { signal }) =>
      guarded(async () => void (await bucket.delete(key, { signal }))),
  });
}

/** Runs on the worker thread, and reverses {@link splitBucket}. */
export function joinBucket(
  channel: WorkerChannel,
  cloned: unknown,
  hosted: HostedBucket,
  clock: Clock,
): BucketOptions | Bucket {
  if (hosted.methods.length > 0) {
    const bucket = proxyBucket(channel);
    // Copy only the methods that the application's bucket has, so that validation reports missing
    // ones.
    return Object.assign({}, ...hosted.methods.map((name) => ({ [name]: bucket[name] })));
  }
  const config = hosted.clientSettings?.map((name) => {
    const ask = () => channel.call('bucketSetting', name);
    return [name, name === 'credentials' ? withLastCredentials(ask, clock) : ask];
  });
  const credentials = withLastCredentials(
    () => channel.call('bucketCredentials', undefined),
    clock,
  );
  const borrowed = withLastCredentials(() => channel.call('bucketAccess', undefined), clock);
  return {
    ...(cloned as object),
    ...(hosted.hasCredentials ? { credentials } : {}),
    ...(config ? { client: { config: Object.fromEntries(config) } } : {}),
    ...(hosted.lendsAccess ? { client: { borrowed } } : {}),
  } as BucketOptions;
}

function proxyBucket(channel: WorkerChannel): Bucket {
  // Transfer a copy to the main thread, because the caller keeps its bytes for a retry.
  const copy = (bytes: Uint8Array) => movable(new Uint8Array(bytes));
  return {
    get: (key, options) => until(options, (limits) => channel.call('bucketGet', key, limits)),
    put: (key, bytes, options) =>
      until(options, (limits) => channel.call('bucketPut', { key, bytes: copy(bytes) }, limits)),
    swap: (key, bytes, expected, options) =>
      until(options, (limits) =>
        channel.call('bucketSwap', { key, bytes: copy(bytes), expected }, limits),
      ),
    list: (prefix, { signal, ...range } = {}) =>
      until({ signal }, (limits) => channel.call('bucketList', { prefix, ...range }, limits)),
    delete: (key, options) => until(options, (limits) => channel.call('bucketDelete', key, limits)),
  };
}

/** Does not wait for the main thread after an abort: it may be blocked, or ignore the signal. */
function until<Value>(
  { signal }: { readonly signal?: CancelSignal | undefined } = {},
  call: (limits: { signal?: CancelSignal }) => Promise<Value>,
): Promise<Value> {
  return new Promise((resolve, reject) => {
    const unlisten = whenFired([signal], reject);
    call(signal === undefined ? {} : { signal })
      .then(resolve, reject)
      .finally(unlisten);
  });
}

function plainSetting(value: unknown): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const fields = Object.fromEntries(settingFields.map((name) => [name, Reflect.get(value, name)]));
  // A date of another library may not be cloneable.
  return { ...fields, expiration: new Date(fields.expiration).getTime() };
}

/** Passes on only the text of a foreign error, whose properties may hold sockets and credentials. */
async function guarded<Value>(call: () => Promise<Value>): Promise<Value> {
  try {
    return await call();
  } catch (error) {
    const { message, code } = Object(error);
    const text = String(message || code || error);
    throw error instanceof QuorateError ? new QuorateError(error.code, text) : new Error(text);
  }
}

/** The application's buffer cannot be moved, and copying it at once would block its event loop. */
async function copyInSlices(bytes: Uint8Array, clock: Clock): Promise<Uint8Array> {
  if (!ArrayBuffer.isView(bytes)) throw new Error('`get` must resolve to `bytes` in a Uint8Array');
  const copy = new Uint8Array(bytes.length);
  for (let at = 0; at < copy.length; at += copyBytesPerTurn) {
    if (at > 0) await endOfTurn(clock);
    copy.set(bytes.subarray(at, at + copyBytesPerTurn), at);
  }
  return movable(copy);
}
