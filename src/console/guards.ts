/**
 * Protects the console from requests that other sites make through a user's browser.
 *
 * - The host name must be known, which prevents DNS rebinding.
 * - Cross-site and cross-origin requests are rejected. There are no cookies or CORS headers.
 * - Calls must be JSON, which a cross-site form cannot send.
 */
import type { HttpRequest } from '../ports/http.ts';
import { callType, wrongCallType } from './protocol.ts';

/** Allowed host names besides localhost and IP addresses; `*` allows all. */
export type HostNames = readonly string[];

/** Returns the reason to reject a request, or undefined if it is allowed. */
export function rejectionOf(request: HttpRequest, hostNames: HostNames): string | undefined {
  const { headers, authority, method } = request;
  const host = hostOf(authority);
  if (host === undefined || !isKnown(host, hostNames)) {
    return `host "${authority}" is not allowed for this server: add it to hostNames or the client URLs`;
  }
  const { origin, 'sec-fetch-site': site } = headers;
  const source = /^https?:\/\/(.+)$/.exec(String(origin))?.[1]?.toLowerCase() ?? '';
  // A proxy may have replaced the host or dropped its port, so the browser's own comparison counts too.
  const isProxied = site === 'same-origin' && isKnown(hostOf(source) ?? '', hostNames);
  if (origin !== undefined && source !== authority.toLowerCase() && !isProxied) {
    return `cross-origin requests from ${String(origin)} to ${authority} are not allowed: a proxy must pass on the Host header with its port`;
  }
  const isNavigation = method === 'GET' && headers['sec-fetch-mode'] === 'navigate';
  if (site !== undefined && site !== 'same-origin' && site !== 'none' && !isNavigation) {
    return 'cross-site requests are not allowed';
  }
  const type = String(headers['content-type']);
  if (method === 'POST' && type !== callType && !/^application\/json\b/.test(type))
    return wrongCallType;
  return undefined;
}

function isKnown(host: string, hostNames: HostNames): boolean {
  const isLocal = host === 'localhost' || host.endsWith('.localhost');
  const isAddress = /^\d{1,3}(\.\d{1,3}){3}$/.test(host) || /^[0-9a-f:.]*:[0-9a-f:.]*$/.test(host);
  return isLocal || isAddress || hostNames.includes('*') || hostNames.includes(host);
}

/** The host of `host:port`, in lower case, without brackets. */
export function hostOf(authority: string): string | undefined {
  const match = /^(?:\[([^\]]+)\]|([^:[\]]+))(?::\d{1,5})?$/.exec(authority);
  return (match?.[1] ?? match?.[2])?.toLowerCase().replace(/\.$/, '');
}
