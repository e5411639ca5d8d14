/** The keys that the built-in buckets accept. */
import { QuorateError } from '../../base/errors.ts';

/**
 * A leading dot is rejected, which excludes `..` and the files that NFS and desktops leave behind.
 */
export function isKeySegment(name: string): boolean {
  return /^[\w-][\w.-]*$/.test(name);
}

/** @throws QuorateError `bucket-rejected` */
export function checkKey(key: string): void {
  if (key.split('/').every(isKeySegment)) return;
  const text = `${JSON.stringify(key)} is not a bucket key: use a relative path of ASCII letters, digits, "-", "_" and ".", with no name that starts with a dot`;
  throw new QuorateError('bucket-rejected', text);
}
