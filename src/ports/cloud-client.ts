/** Borrows the endpoint and credentials of a Google or Azure SDK client, as data that can cross threads. */
import { QuorateError } from '../base/errors.ts';
import type { Clock } from './clock.ts';

export type Cloud = 'gs' | 'azblob';

export interface CloudAccess {
  /** The service's URL. Azure's may have a shared access signature as its query. */
  readonly endpoint: string;
  readonly token?: string | undefined;
  /** When the token expires, in Unix milliseconds. */
  readonly expiration?: number | undefined;
  /** The Google project that is billed for a user's requests. */
  readonly quotaProject?: string | undefined;
  /** An Azure account, with its key in base64. */
  readonly sharedKey?: { readonly account: string; readonly key: string } | undefined;
}

export type AccessSource = () => Promise<CloudAccess>;

const renewBeforeMs = 300_000;
/** How the SDKs report credentials that are missing or wrong. Their errors have no codes for that. */
const misconfigured =
  /Could not load the default cred|GOOGLE_APPLICATION_CREDENTIALS|ChainedTokenCredential auth|ENOENT|invalid_(grant|client)|unauthorized_client/;

export function cloudOf(url: unknown): Cloud | undefined {
  return /^\s*(gs|azblob):/i.exec(String(url))?.[1]?.toLowerCase() as Cloud | undefined;
}

export function isCloudClient(cloud: Cloud, client: unknown): boolean {
  return accessSourceOf(cloud, client, { wallMs: () => 0 }) !== undefined;
}

/** Undefined unless `client` is one of that cloud's, or has `borrowed` in the place of one on another thread. */
export function accessSourceOf(
  cloud: Cloud,
  client: unknown,
  clock: Pick<Clock, 'wallMs'>,
): AccessSource | undefined {
  return (
    Object(client).borrowed ??
    (cloud === 'gs' ? googleSource(client, clock) : azureSource(client, clock))
  );
}

function googleSource(client: unknown, clock: Pick<Clock, 'wallMs'>): AccessSource | undefined {
  const storage = Object(Object(client).storage ?? client);
  const { apiEndpoint: endpoint, storageTransport } = storage;
  const auth = (storageTransport ?? storage).authClient;
  if (typeof endpoint !== 'string' || typeof auth?.getClient !== 'function') return undefined;
  // Older versions of the SDK send no credentials to an emulator.
  if (!storageTransport && storage.customEndpoint && !storage.useAuthWithCustomEndpoint)
    return async () => ({ endpoint });
  return cached(clock, async () => {
    const source = await auth.getClient();
    const { token } = await source.getAccessToken();
    return {
      endpoint,
      token,
      expiration: source.credentials?.expiry_date,
      quotaProject: source.quotaProjectId,
    };
  });
}

function azureSource(client: unknown, clock: Pick<Clock, 'wallMs'>): AccessSource | undefined {
  const { url, credential, containerName } = Object(client);
  if (typeof url !== 'string' || !credential) return undefined;
  const endpoint = containerName ? url.replace(/^([^?]*)\/[^/?]+\/?(?=\?|$)/, '$1') : url;
  if (typeof credential.getToken !== 'function') {
    const { accountName: account, accountKey } = credential;
    const sharedKey = accountKey && { account, key: accountKey.toString('base64') };
    return async () => ({ endpoint, sharedKey });
  }
  return cached(clock, async () => {
    const { token, expiresOnTimestamp } = await credential.getToken([
      'https://storage.azure.com/.default',
    ]);
    return { endpoint, token, expiration: expiresOnTimestamp };
  });
}

/** Some of Azure's credentials start a process for each call. Google's fail if an early renewal does. */
function cached(clock: Pick<Clock, 'wallMs'>, source: AccessSource): AccessSource {
  let last: CloudAccess | undefined;
  let renewal: { readonly access: Promise<CloudAccess>; readonly atMs: number } | undefined;
  const renew = async (): Promise<CloudAccess> => {
    last = await source().catch((error: unknown) => {
      throw credentialsError(error, last !== undefined);
    });
    return last;
  };
  return async () => {
    const nowMs = clock.wallMs();
    const leftMs = (last?.expiration ?? 0) - nowMs;
    if (leftMs > renewBeforeMs) return last!;
    const pauseMs = leftMs > 0 ? Math.min(leftMs / 2, 30_000) : 1_000;
    if (renewal === undefined || Math.abs(nowMs - renewal.atMs) >= pauseMs) {
      renewal = { access: renew(), atMs: nowMs };
      // Its error reaches the callers that come after the token has expired.
      renewal.access.catch(() => {});
    }
    // A slow or failed renewal matters only once the token has expired.
    return leftMs > 0 ? last! : renewal.access;
  };
}

/** It has no `cause`: an SDK's error holds its request, with the secrets in it. */
function credentialsError(error: unknown, hasWorked: boolean): QuorateError {
  const { message, code } = Object(error);
  const said = String(message || code || error);
  // Google's message quotes the variable, where people put the private key itself.
  const text = said.includes('GOOGLE_APPLICATION_CREDENTIALS')
    ? 'GOOGLE_APPLICATION_CREDENTIALS must be the path of a readable credentials file, and not its content'
    : said;
  const isFinal = !hasWorked && misconfigured.test(said);
  return new QuorateError(isFinal ? 'bucket-rejected' : 'bucket-failed', text);
}
