/** Reads S3's lists and errors. Their few XML elements have no nesting or attributes that matter. */
import type { HttpResponse } from './bucket-http.ts';

const entities: Readonly<Record<string, string>> = {
  amp: '&',
  lt: '<',
  gt: '>',
  quot: '"',
  apos: "'",
};

export function textsOf(xml: string, element: string): string[] {
  return [...xml.matchAll(new RegExp(`<${element}>([^<]*)</${element}>`, 'g'))].map(([, text]) =>
    text!.replace(
      /&(?:#x([0-9a-f]+)|#(\d+)|(amp|lt|gt|quot|apos));/gi,
      (all, hex, decimal, name) => {
        if (name !== undefined) return entities[name] ?? all;
        const point = hex === undefined ? Number(decimal) : Number.parseInt(hex, 16);
        return point <= 0x10ffff ? String.fromCodePoint(point) : all;
      },
    ),
  );
}

export interface ListPage {
  readonly keys: readonly string[];
  /** The token of the next page, if there is one. */
  readonly next: string | undefined;
}

/** Undefined unless the body is a complete page. */
export function parseList(body: Uint8Array): ListPage | undefined {
  const xml = new TextDecoder().decode(body);
  if (!xml.trimEnd().endsWith('</ListBucketResult>')) return undefined;
  const keys = textsOf(xml, 'Key');
  if (keys.length !== (xml.match(/<Contents[\s>]/g)?.length ?? 0)) return undefined;
  const next = textsOf(xml, 'NextContinuationToken')[0] || undefined;
  const truncated = textsOf(xml, 'IsTruncated')[0]?.trim();
  if (truncated === 'false') return { keys, next: undefined };
  return truncated === 'true' && next !== undefined ? { keys, next } : undefined;
}

export interface S3Error {
  /** Empty if the response is not an S3 error. */
  readonly code: string;
  readonly message: string;
  /** The bucket's region, if the store names it. */
  readonly region: string | undefined;
}

const errorBytesMax = 65_536;

export function parseError({ body, headers }: HttpResponse): S3Error {
  const text = new TextDecoder().decode(body.subarray(0, errorBytesMax));
  const xml = /<Error[\s>]/.test(text) ? text : '';
  return {
    code: textsOf(xml, 'Code')[0] ?? '',
    message: textsOf(xml, 'Message')[0] ?? '',
    region: headers['x-amz-bucket-region']?.toString() ?? textsOf(xml, 'Region')[0],
  };
}

/** Error codes that are worth a retry although their HTTP status is below 500. */
const transientCodes: ReadonlySet<string> = new Set([
  'BadDigest',
  'ConditionalRequestConflict',
  'ExpiredToken',
  'IncompleteBody',
  'KMS.ThrottlingException',
  'OperationAborted',
  'RequestTimeTooSkewed',
  'RequestTimeout',
  'SlowDown',
  'TokenRefreshRequired',
  'XAmzContentSHA256Mismatch',
]);

export function isTransient(status: number, { code }: S3Error): boolean {
  if (status === 501 || code === 'NotImplemented') return false;
  return status >= 500 || [408, 409, 429].includes(status) || transientCodes.has(code);
}

/** What the operator can do about an error, or the empty string. */
export function adviceFor(
  status: number,
  error: S3Error,
  { signedRegion, isUpload }: { readonly signedRegion: string; readonly isUpload: boolean },
): string {
  const { code, region, message } = error;
  if (region !== undefined && region !== signedRegion && status < 500)
    return `The bucket is in ${region}, not ${signedRegion}: set \`region\` or AWS_REGION`;
  if (status >= 300 && status < 400)
    return 'Redirects are not followed: check `region` and `endpoint`';
  if (code === 'NoSuchBucket') return 'Create the bucket, or correct its name';
  if (code === 'RequestTimeTooSkewed') return "Check this machine's clock";
  if (code === 'ExpiredToken') return 'Use `client` or a `credentials` function to renew tokens';
  if (status === 501 || code === 'NotImplemented')
    return 'Use a store that supports conditional writes (If-Match and If-None-Match)';
  if (code.startsWith('KMS.') || /\bkms:(Decrypt|GenerateDataKey)/.test(message))
    return 'Check `kmsKeyId`, and that the credentials have kms:GenerateDataKey and kms:Decrypt for the key';
  if (status !== 401 && status !== 403) return '';
  const advice =
    'Check the credentials, which need s3:GetObject, s3:PutObject, s3:DeleteObject and s3:ListBucket';
  // S3 does not say which condition of a policy has denied a request.
  if (!isUpload || code !== 'AccessDenied') return advice;
  return `${advice}. If the bucket's policy demands an encryption header (x-amz-server-side-encryption), set \`serverSideEncryption\` and \`kmsKeyId\` to match it, or in a command --s3-encryption and --s3-kms-key-id`;
}
