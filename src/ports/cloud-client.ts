/** Borrows the endpoint and credentials of a Google or Azure SDK client, as data that can cross threads. */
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
    Object(client).borrowed ?? (cloud === 'gs' ? googleSource(client) : azureSource(client, clock))
  );
}

function googleSource(client: unknown): AccessSource | undefined {
  const storage = Object(Object(client).storage ?? client);
  const { apiEndpoint: endpoint, storageTransport } = storage;
  const auth = (storageTransport ?? storage).authClient;
  if (typeof endpoint !== 'string' || typeof auth?.getClient !== 'function') return undefined;
  // Older versions of the SDK send no credentials to an emulator.
  if (!storageTransport && storage.customEndpoint && !storage.useAuthWithCustomEndpoint)
    return async () => ({ endpoint });
  return async () => {
    // The SDK caches both the client and its token.
    const source = await auth.getClient();
    const { token } = await source.getAccessToken();
    return {
      endpoint,
      token,
      expiration: source.credentials?.expiry_date,
      quotaProject: source.quotaProjectId,
    };
  };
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
  // Some credentials start a process for each call.
  let last: CloudAccess | undefined;
  let renewal: { readonly access: Promise<CloudAccess>; readonly atMs: number } | undefined;
  const renew = async (): Promise<CloudAccess> => {
    const { token, expiresOnTimestamp } = await credential.getToken([
      'https://storage.azure.com/.default',
    ]);
    last = { endpoint, token, expiration: expiresOnTimestamp };
    return last;
  };
  return async () => {
    const nowMs = clock.wallMs();
    const leftMs = (last?.expiration ?? 0) - nowMs;
    if (leftMs > renewBeforeMs) return last!;
    const pauseMs = leftMs > 0 ? Math.min(leftMs / 2, 30_000) : 1_000;
    if (renewal === undefined || Math.abs(nowMs - renewal.atMs) >= pauseMs)
      renewal = { access: renew(), atMs: nowMs };
    // A slow or failed renewal matters only once the token has expired.
    return leftMs > 0 ? Promise.race([last!, renewal.access]) : renewal.access;
  };
}
