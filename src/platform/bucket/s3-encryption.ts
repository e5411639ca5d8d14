/**
 * Finds the encryption headers that a bucket's policy demands, if no option names them. S3 does not say which
 * condition has denied an upload, so they are tried on an upload whose own condition never holds.
 */
import type { HttpRequest, HttpResponse } from './bucket-http.ts';
import { parseError, textsOf } from './s3-responses.ts';

export type UploadHeaders = Readonly<Record<string, string>>;

export interface Trials {
  send(request: Omit<HttpRequest, 'signal'>): Promise<HttpResponse>;
  /** The path of an object that does not exist. */
  readonly target: string;
}

export function encryptionHeaders(kind: string, keyId?: string): UploadHeaders {
  return {
    'x-amz-server-side-encryption': kind,
    ...(keyId && { 'x-amz-server-side-encryption-aws-kms-key-id': keyId }),
  };
}

export function isDenied(response: HttpResponse): boolean {
  return response.status === 403 && parseError(response).code === 'AccessDenied';
}

/** Undefined unless the bucket allows uploads with the result, and denies them with the `current` headers. */
export async function demandedHeaders(
  trials: Trials,
  current: UploadHeaders,
): Promise<UploadHeaders | undefined> {
  for (const headers of await candidates(trials)) {
    if (!isAllowed(await tryUpload(trials, headers))) continue;
    // New permissions take a while to arrive, and a header overrides the bucket's default key.
    return isDenied(await tryUpload(trials, current)) ? headers : undefined;
  }
  return undefined;
}

/** If the credentials may read the bucket's default key, no other key is tried. */
async function candidates({ send }: Trials): Promise<UploadHeaders[]> {
  const { status, body } = await send({ method: 'GET', target: '/?encryption=' });
  if (status === 429 || (status >= 500 && status !== 501)) return [];
  const xml = status === 200 ? new TextDecoder().decode(body) : '';
  const [kind] = textsOf(xml, 'SSEAlgorithm');
  const [keyId] = textsOf(xml, 'KMSMasterKeyID');
  if (kind?.startsWith('aws:kms')) return [encryptionHeaders(kind, keyId)];
  return [encryptionHeaders('AES256'), encryptionHeaders('aws:kms')];
}

async function tryUpload({ send, target }: Trials, given: UploadHeaders): Promise<HttpResponse> {
  const headers = { ...given, 'if-match': `"${'0'.repeat(32)}"` };
  const response = await send({ method: 'PUT', target, headers, body: Uint8Array.of(0) });
  // MinIO ignores `If-Match` if the object is missing.
  if (response.status === 200) await send({ method: 'DELETE', target });
  return response;
}

/** The policy is checked before the condition. */
function isAllowed({ status }: HttpResponse): boolean {
  return status === 200 || status === 404 || status === 412;
}
