/** Parses and compares member URLs in etcd's format. */
import { QuorateError } from '../base/errors.ts';
import type { ClusterMember } from './api.ts';

/** Converts a URL to a `host:port` address. */
export function addressIn(url: string): string {
  return `${new URL(url).hostname}:${/:(\d+)$/.exec(url)![1]}`;
}

/** Whether both name the same URLs, in the same order. */
export function sameUrls(
  a: Pick<ClusterMember, 'peerUrls' | 'clientUrls'>,
  b: Pick<ClusterMember, 'peerUrls' | 'clientUrls'>,
): boolean {
  return a.peerUrls.join() === b.peerUrls.join() && a.clientUrls.join() === b.clientUrls.join();
}

/** @throws QuorateError `invalid-peer-urls` */
export function checkUrls(urls: readonly string[]): void {
  const valid = urls.length > 0 && urls.every((url) => /^https?:\/\/[^/]+:\d+$/.test(url));
  if (!valid)
    throw new QuorateError(
      'invalid-peer-urls',
      'a member URL must have the form scheme://host:port',
    );
}
