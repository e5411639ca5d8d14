/** Opens the bucket that `cluster.bucket` describes. */

import { existsSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import { quotable } from '../../base/quoting.ts';
import { adaptBucket } from '../../ports/application-bucket.ts';
import {
  type Bucket,
  type BucketOptions,
  type BucketUse,
  bucketMethods,
  type OpenedBucket,
  readBucket,
} from '../../ports/bucket.ts';
import { cloudOf } from '../../ports/cloud-client.ts';
import { DirectoryBucket } from './directory-bucket.ts';
import { openCloud } from './open-cloud.ts';
import { S3Bucket } from './s3-bucket.ts';
import { invalidBucket, s3Settings } from './s3-settings.ts';

/** The folders of a data directory that a replica empties when it rejoins. */
const memberFolders = ['log', 'snapshots', 'store', 'stores'];

/**
 * Creates a directory if it is missing. Sends no request to a remote store.
 * @param dataDir the member's directory, whose own folders cannot hold a bucket
 * @throws QuorateError `invalid-config`, `file-not-found`, `bucket-failed`, `bucket-rejected`
 */
export async function openBucket(
  spec: string | BucketOptions | Bucket<AbortSignal>,
  dataDir?: string,
  use: BucketUse = {},
): Promise<OpenedBucket> {
  if (typeof spec === 'string') {
    const text = spec.trim();
    if (/^s3:/i.test(text) || cloudOf(text)) return openRemote({ url: text });
    const location = pathOf(text);
    if (use.mustExist && !existsSync(location))
      throw new QuorateError(
        'file-not-found',
        `the bucket ${location} does not exist: check its path`,
      );
    return openDirectory(location, dataDir);
  }
  if (typeof spec !== 'object' || spec === null)
    throw wrongValue('cluster.bucket', spec, 'a URL, a path, the settings of a store or a Bucket');
  const missing = bucketMethods.filter((name) => typeof Reflect.get(spec, name) !== 'function');
  if (missing.length === bucketMethods.length)
    return openRemote(readBucket('cluster.bucket', spec) as BucketOptions);
  if (missing.length === 0) return { bucket: adaptBucket(spec as Bucket), location: 'BUCKET' };
  throw invalidBucket(`\`cluster.bucket\` lacks these methods of a Bucket: ${missing.join(', ')}`);
}

async function openRemote(options: BucketOptions): Promise<OpenedBucket> {
  const cloud = cloudOf(options.url);
  if (cloud) return openCloud(cloud, options, process.env);
  const settings = await s3Settings(options, process.env);
  const { location, flags } = settings;
  return { bucket: new S3Bucket(settings), location, flags: ['--bucket', location, ...flags] };
}

/** A mistyped URL must not become a local directory, where each replica would start its own cluster. */
function pathOf(text: string): string {
  if (/^file:\//i.test(text)) {
    try {
      return path.resolve(fileURLToPath(text));
    } catch (cause) {
      const reason = (cause as Error).message;
      throw invalidBucket(`\`cluster.bucket\` is not a file:///PATH URL: ${reason}`);
    }
  }
  // One letter is a Windows drive.
  const scheme = /^[a-z][a-z0-9+.-]+:|^[^/]*:(?=\/\/)|^(?:s3|gs|azblob)(?=\/\/)/i.exec(text)?.[0];
  if (scheme !== undefined && !/^[a-z]:$/i.test(scheme)) {
    throw invalidBucket(
      `\`cluster.bucket\` starts with ${JSON.stringify(scheme)}: use s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, azblob://CONTAINER/PREFIX or a directory. For another S3-compatible store, also set \`endpoint\` or AWS_ENDPOINT_URL_S3`,
    );
  }
  if (text === '' || /^~(?:[\\/]|$)/.test(text))
    throw wrongValue('cluster.bucket', text, 's3://BUCKET/PREFIX, or a path without "~"');
  if (path.isAbsolute(text) || text.startsWith('.')) return path.resolve(text);
  // Platforms give a service its bucket's name without a scheme, or leave a variable unexpanded.
  const shown = quotable(text);
  const advice = text.includes('$')
    ? 'check that its variable is expanded'
    : `write s3://${shown}, gs://${shown} or azblob://${shown} for a bucket, or ./${shown} for a directory`;
  throw invalidBucket(
    `\`cluster.bucket\` is ${JSON.stringify(shown)}, which is neither a URL nor a path: ${advice}`,
  );
}

async function openDirectory(location: string, dataDir?: string): Promise<OpenedBucket> {
  const [folder = ''] = dataDir ? path.relative(dataDir, location).split(path.sep) : [];
  if (memberFolders.includes(folder)) {
    throw invalidBucket(
      `the bucket ${location} is in the member's own "${folder}" folder, which may be emptied: use a directory outside \`dataDir\``,
    );
  }
  const bucket = await DirectoryBucket.open(location);
  return { bucket, location, flags: ['--bucket', location], isDirectory: true };
}
