/** Object storage with conditional writes: an S3-compatible bucket or a shared directory. */
import type { CancelSignal } from '../base/cancel-signal.ts';

/** An object's content and version. */
export interface BucketObject {
  readonly bytes: Uint8Array;
  /** Opaque. It changes whenever the content does. */
  readonly version: string;
}

/** Options of every bucket request. */
export interface BucketRequestOptions {
  /** Ends the request early. Default: none. */
  readonly signal?: CancelSignal | undefined;
}

/**
 * A range of a listing. A bucket either applies both fields, which keeps a long retention cheap, or
 * ignores both.
 */
export interface BucketListOptions extends BucketRequestOptions {
  /** Only keys that sort after this text are needed. Default: all. */
  readonly startAfter?: string | undefined;
  /** Only the first so many of those are needed. Default: all. */
  readonly keysMax?: number | undefined;
}

/**
 * The storage behind `cluster.bucket`. Keys are relative paths of ASCII letters, digits, `-`, `_`,
 * `.` and `/`. Objects are at most 16 MiB. Reads and lists must reflect every completed write.
 *
 * Each method makes one attempt, and rejects if it fails. A write that rejects may still take
 * effect, even later. A failure must never be reported as a missing object or an empty list.
 */
export interface Bucket {
  /** Resolves to undefined only if the object does not exist. */
  get(key: string, options?: BucketRequestOptions): Promise<BucketObject | undefined>;
  /** Creates or overwrites an object. Never used on a key that `swap` writes. */
  put(key: string, bytes: Uint8Array, options?: BucketRequestOptions): Promise<void>;
  /**
   * Writes an object atomically if it has the `expected` version, or, for undefined, if it does not
   * exist. Resolves to the new version, or to undefined if the condition does not hold.
   */
  swap(
    key: string,
    bytes: Uint8Array,
    expected: string | undefined,
    options?: BucketRequestOptions,
  ): Promise<string | undefined>;
  /** All keys that start with `prefix`, in ascending order. */
  list(prefix: string, options?: BucketListOptions): Promise<readonly string[]>;
  /** Succeeds if the object does not exist. */
  delete(key: string, options?: BucketRequestOptions): Promise<void>;
}

export const bucketMethods = ['get', 'put', 'swap', 'list', 'delete'] as const;

/** An access key of an S3-compatible store. */
export interface BucketCredentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  /** Needed for temporary credentials. Default: none. */
  readonly sessionToken?: string | undefined;
}

/** The settings of an S3-compatible store. */
export interface BucketOptions {
  /** `s3://BUCKET/PREFIX`. Each store needs its own prefix. */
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
   * A function is called for every request, so it should cache. While the main thread is blocked,
   * its last result is used until that result's `expiration`, if any. Default: `AWS_ACCESS_KEY_ID`,
   * `AWS_SECRET_ACCESS_KEY` and `AWS_SESSION_TOKEN`.
   */
  readonly credentials?: BucketCredentials | (() => Promise<BucketCredentials>) | undefined;
  /** An `S3Client` of the AWS SDK, which supplies the credentials, region and endpoint. Default: none. */
  readonly client?: object | undefined;
}

/** What opening a bucket must know about its user. */
export interface BucketUse {
  /** Whether the replicas may run on several machines, where a relative path names several buckets. */
  readonly isShared?: boolean;
  /** Whether a missing directory is a mistake, and must not be created. */
  readonly mustExist?: boolean;
  warn?(message: string): void;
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
