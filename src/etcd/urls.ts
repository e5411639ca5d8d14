/**
 * Parses the URLs in etcd's settings: only scheme, host and port, or a socket path for client URLs.
 */

import { QuorateError } from '../base/errors.ts';
import { invalid } from '../base/invalid.ts';
import { quotable } from '../base/quoting.ts';
import { isLoopback } from '../engine/peers/address.ts';
import type { Address } from '../ports/streams.ts';

export { addressText, isLoopback } from '../engine/peers/address.ts';

/** A parsed URL. */
export interface Endpoint {
  readonly url: string;
  readonly address: Address;
  readonly secure: boolean;
}

/** The limit on all platforms. Node may truncate a longer path and listen on the wrong file. */
const socketPathBytesMax = 103;

/**
 * Parses client URLs. Besides host URLs, it accepts `unix:///DIRECTORY/FILE`, `unix://FILE` in the
 * working directory, and the same with `unixs` for TLS. Throws `invalid-config`.
 */
export function parseClientUrls(texts: readonly string[], what: string): Endpoint[] {
  return texts.map((text) => parseSocketUrl(text, what) ?? parseUrls([text], what)[0]!);
}

/** @throws QuorateError `insecure-listener` */
export function refusePlain({ url, address, secure }: Endpoint): void {
  if (secure || isLoopback(address.host)) return;
  const text = `${url} is an unencrypted connection to another host: use https, or set allowInsecure: true (--allow-insecure) on a private network`;
  throw new QuorateError('insecure-listener', text, { details: { url } });
}

/** Returns undefined for a host URL. */
function parseSocketUrl(text: string, what: string): Endpoint | undefined {
  const [, secure, encoded] = /^unix(s?):(?:\/\/)?(.*)$/.exec(text) ?? [];
  if (encoded === undefined) return undefined;
  let path: string;
  try {
    path = decodeURIComponent(encoded);
  } catch {
    throw invalid(`${what}: "${quotable(text)}" is not a valid URL`);
  }
  if (/^$|\/$|[?#\0]/.test(path))
    throw invalid(`${what}: URL must contain a socket path: ${quotable(text)}`);
  const bytes = new TextEncoder().encode(path).length;
  if (bytes > socketPathBytesMax) {
    const limit = `a socket path must be at most ${socketPathBytesMax} bytes, but this one has ${bytes}`;
    throw invalid(`${what}: ${limit}: ${path}`);
  }
  return { url: text, address: { host: 'localhost', port: 0, path }, secure: secure === 's' };
}

/** Parses host URLs, as used between members. Throws `invalid-config`. */
export function parseUrls(texts: readonly string[], what: string): Endpoint[] {
  return texts.map((text) => {
    let url: URL;
    try {
      url = new URL(text);
    } catch {
      const isQuoted = /^["'\u2018-\u201f]/.test(text);
      const why = isQuoted ? ': remove the quotation marks from the value' : '';
      throw invalid(`${what}: "${quotable(text)}" is not a valid URL${why}`);
    }
    if (url.protocol !== 'http:' && url.protocol !== 'https:') {
      throw invalid(`${what}: URL scheme must be http or https: ${quotable(text)}`);
    }
    if (url.pathname !== '/' || url.search !== '' || url.hash !== '' || url.username !== '') {
      throw invalid(`${what}: URL must not contain a path: ${quotable(text)}`);
    }
    const port = /:(\d+)\/?$/.exec(text)?.[1];
    if (port === undefined)
      throw invalid(`${what}: URL address does not have the form "host:port": ${quotable(text)}`);
    const host = url.hostname.replace(/^\[(.*)\]$/, '$1');
    return { url: text, address: { host, port: Number(port) }, secure: url.protocol === 'https:' };
  });
}

/**
 * Whether two URLs may refer to one endpoint. Names are not resolved, so they match any address.
 */
export function sameEndpoint(a: string, b: string): boolean {
  const [first, second] = [parseUrls([a], 'url')[0]!, parseUrls([b], 'url')[0]!];
  const hosts = [first.address.host, second.address.host];
  const isSameHost = hosts[0] === hosts[1] || !hosts.every(isAddress);
  const isSamePort = first.address.port === second.address.port;
  return first.secure === second.secure && isSameHost && isSamePort;
}

function isAddress(host: string): boolean {
  return /^[\d.]+$|:/.test(host);
}
