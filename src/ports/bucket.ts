/** Object storage with conditional writes: a cloud bucket or a shared directory. */

import type { CancelSignal } from '../base/cancel-signal.ts';
import { type NamesOf, type Reader, readOptions } from '../base/known-options.ts';
import { has } from '../base/prototypes.ts';

/** An object's content and version. */
export interface BucketObject {
  readonly bytes: Uint8Array;
  /** Opaque. It changes whenever the content does. */
  readonly version: string;
}

/** Options of every bucket request. */
export interface BucketRequestOptions<Signal = CancelSignal> {
  /** Ends the request early. Default: none. */
  readonly signal?: Signal | undefined;
}

/**
 * A range of a listing. A bucket either applies both fields, which keeps a long retention cheap, or
 * ignores both.
 */
export interface BucketListOptions<Signal = CancelSignal> extends BucketRequestOptions<Signal> {
  /** Only keys that sort after this text are needed. Default: all. */
  readonly startAfter?: string | undefined;
  /** Only the lowest so many of those are needed. Default: all. */
  readonly keysMax?: number | undefined;
}

/** The port. `application-bucket.ts` has its contract, which PostgreSQL's asynchronous failover breaks. */
export interface Bucket<Signal = CancelSignal> {
  /** Resolves to undefined only if the object does not exist. */
  get(key: string, options?: BucketRequestOptions<Signal>): Promise<BucketObject | undefined>;
  /** Creates or overwrites an object. Never used on a key that `swap` writes. `bytes` may be freed once it resolves. */
  put(key: string, bytes: Uint8Array, options?: BucketRequestOptions<Signal>): Promise<void>;
  /**
   * Writes an object atomically if it has the `expected` version, or, for undefined, if it does not
   * exist. Resolves to the new version, or to undefined if the condition does not hold. `bytes` may be
   * freed once it resolves to a version.
   */
  swap(
    key: string,
    bytes: Uint8Array,
    expected: string | undefined,
    options?: BucketRequestOptions<Signal>,
  ): Promise<string | undefined>;
  /** All keys that start with `prefix`. The application's bucket may use any order, and the others ascend. */
  list(prefix: string, options?: BucketListOptions<Signal>): Promise<readonly string[]>;
  /** Succeeds if the object does not exist. */
  delete(key: string, options?: BucketRequestOptions<Signal>): Promise<void>;
}

export const bucketMethods = ['get', 'put', 'swap', 'list', 'delete'] as const;

const bucketOptionNames: NamesOf<BucketOptions> = {
  url: 'text',
  endpoint: 'text',
  region: 'text',
  forcePathStyle: 'boolean',
  serverSideEncryption: ['AES256', 'aws:kms', 'aws:kms:dsse'],
  kmsKeyId: 'text',
  // An SDK's credentials have more fields.
  credentials: true,
  client: 'object',
};

/** Reads the settings of a store. A URL, a path and a `Bucket` are checked when they are opened. */
export const readBucket: Reader = (name, value) =>
  typeof value !== 'object' || !value || bucketMethods.some((each) => has(value, each))
    ? value
    : readOptions(value, bucketOptionNames, name);

/** An access key of an S3-compatible store. */
export interface BucketCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** Needed for temporary credentials. Default: none. */
  readonly sessionToken?: string | undefined;
}

/** The settings of a bucket. Google Cloud Storage and Azure take only `url` and `client`. */
export interface BucketOptions {
  /** `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or `azblob://CONTAINER/PREFIX`. Each store needs its own prefix. */
  readonly url: string;
  /** The URL of a store other than AWS. Default: `AWS_ENDPOINT_URL_S3` or `AWS_ENDPOINT_URL`. */
  readonly endpoint?: string | undefined;
  /** Default: `AWS_REGION`, `AWS_DEFAULT_REGION`, or else `us-east-1`. */
  readonly region?: string | undefined;
  /**
   * Whether the bucket's name goes in the URL's path instead of its host name. Default:
   * `AWS_S3_FORCE_PATH_STYLE`, or else true for a custom `endpoint`. Ignored for an IP address.
   */
  readonly forcePathStyle?: boolean | undefined;
  /**
   * The header `x-amz-server-side-encryption` of every upload, for a bucket whose policy demands it.
   * Default: `aws:kms` with `kmsKeyId`, and otherwise none.
   */
  readonly serverSideEncryption?: 'AES256' | 'aws:kms' | 'aws:kms:dsse' | undefined;
  /** The KMS key that encrypts every upload, as the bucket's policy names it. Default: none. */
  readonly kmsKeyId?: string | undefined;
  /**
   * A function is called for every request, so it should cache. While the main thread is blocked,
   * its last result is used until that result's `expiration`, if any. Default: `AWS_ACCESS_KEY_ID`,
   * `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`.
   */
  readonly credentials?: BucketCredentials | (() => Promise<BucketCredentials>) | undefined;
  /**
   * Supplies the credentials and the endpoint: AWS's `S3Client`, Google's `Storage`, or Azure's
   * `BlobServiceClient` or `ContainerClient`. Default: none.
   */
  readonly client?: object | undefined;
}

/** What opening a bucket must know about its user. */
export interface BucketUse {
  /** Whether a missing directory is a mistake, and must not be created. */
  readonly mustExist?: boolean;
}

/** A bucket, with the metadata that error messages and validation need. */
export interface OpenedBucket {
  readonly bucket: Bucket;
  /** Its URL or path, without credentials. */
  readonly location: string;
  /** The arguments with which a command finds it. Absent for the application's own `Bucket`. */
  readonly flags?: readonly string[];
  readonly isDirectory?: boolean;
}
