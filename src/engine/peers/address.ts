/**
 * Parses `host:port` and `[IPv6]:port`, and matches hosts against certificates. The dialer resolves
 * names on every attempt.
 */

import { QuorateError } from '../../base/errors.ts';
import { quotable } from '../../base/quoting.ts';

export interface HostPort {
  /** A name or an IP address, without brackets. */
  readonly host: string;
  readonly port: number;
}

/** @throws QuorateError `invalid-config` */
export function parseAddress(address: string): HostPort {
  const found = /^(?:\[([0-9A-Fa-f:.%]+[^\]]*)\]|([^:[\]\s/]+)):(\d{1,5})$/.exec(address);
  const host = found?.[1] ?? found?.[2];
  const port = Number(found?.[3]);
  if (host === undefined || port > 65_535) {
    const message = `invalid address "${quotable(String(address))}": expected host:port, such as host:7400 or [::1]:7400`;
    throw new QuorateError('invalid-config', message, { details: { address } });
  }
  return { host, port };
}

/** `host:port`, with brackets around an IPv6 address. */
export function addressText({ host, port }: HostPort): string {
  return `${host.includes(':') ? `[${host}]` : host}:${port}`;
}

/** Whether the host is a wildcard address, which can be listened on but not dialed. */
export function isWildcard(host: string): boolean {
  return host === '0.0.0.0' || /^[0:]+$/.test(host);
}

/** Whether the host is a loopback address. */
export function isLoopback(host: string): boolean {
  return /^(localhost|(0:){7}1|(::ffff:)?127\.\d+\.\d+\.\d+)$/.test(canonical(host));
}

/**
 * Whether a certificate's `names` (host names and IP addresses) match the member's name or the host
 * of its address. A wildcard such as `*.example.org` matches exactly one label.
 */
export function certifies(
  names: readonly string[],
  member: { readonly name: string; readonly address: string },
): boolean {
  const wanted = [canonical(member.name)];
  const host = hostOf(member.address);
  if (host !== undefined) wanted.push(canonical(host));
  return names.some((name) => {
    const given = canonical(name);
    return wanted.some((each) => each === given || matchesWildcard(each, given));
  });
}

function hostOf(address: string): string | undefined {
  try {
    return parseAddress(address).host;
  } catch {
    return undefined;
  }
}

function matchesWildcard(host: string, pattern: string): boolean {
  if (!pattern.startsWith('*.')) return false;
  const dot = host.indexOf('.');
  return dot > 0 && host.slice(dot) === pattern.slice(1);
}

/** Normalizes a name for comparison: names are case-insensitive, and IPv6 has many notations. */
function canonical(name: string): string {
  const small = name.toLowerCase().replace(/\.$/, '');
  if (!/^[0-9a-f]*:[0-9a-f:]*$/.test(small)) return small;
  const [head = '', tail] = small.split('::');
  const groups = (part: string): string[] => (part === '' ? [] : part.split(':'));
  const before = groups(head);
  const behind = tail === undefined ? [] : groups(tail);
  const zeros = tail === undefined ? 0 : Math.max(0, 8 - before.length - behind.length);
  return [...before, ...Array.from({ length: zeros }, () => '0'), ...behind]
    .map((group) => group.replace(/^0+(?=.)/, ''))
    .join(':');
}
