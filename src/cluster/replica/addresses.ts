/** Where a replica listens, and where it looks for the others. */
import { QuorateError } from '../../base/errors.ts';
import { addressText, isLoopback, parseAddress } from '../../engine/peers/address.ts';
import type { MemberOptions } from '../../member/options.ts';
import type { Streams } from '../../ports/streams.ts';
import type { ClusterMemberOptions, ClusterSettings } from '../options.ts';
import type { Endpoint } from '../record/record.ts';

/** Whether peers must authenticate. Only then may the member listen beyond loopback. */
export function isAuthenticated({ secret, tls }: Pick<MemberOptions, 'secret' | 'tls'>): boolean {
  return secret !== undefined || tls !== undefined;
}

/**
 * The `listen` and `advertise` options of a member.
 * @param peers the known addresses of other replicas, which show the network that they share
 */
export function listening(
  options: ClusterMemberOptions,
  { dns }: ClusterSettings,
  streams: Streams,
  peers: readonly Endpoint[],
): Pick<MemberOptions, 'listen' | 'advertise'> {
  const listed = options.peers?.find(({ name }) => name === options.name)?.address;
  const port = dns?.port ?? 0;
  const stated = options.advertise === undefined ? undefined : withPort(options.advertise);
  const advertise = stated === undefined ? {} : { advertise: stated };
  if (options.listen !== undefined || listed !== undefined) return advertise;
  if (!isAuthenticated(options)) return { listen: `127.0.0.1:${port}`, ...advertise };
  const host = stated === undefined ? nearestHost(streams, peers) : parseAddress(stated).host;
  const hasIpv4 = streams
    .ownAddresses()
    .some((own) => !own.host.includes(':') && !isLoopback(own.host));
  const hasIpv6 = streams
    .ownAddresses()
    .some((own) => own.host.includes(':') && !isLoopback(own.host));
  const isIpv6 = host?.includes(':') ?? (hasIpv6 && !hasIpv4);
  const ownPort = (stated === undefined ? 0 : parseAddress(stated).port) || port;
  const listen = addressText({ host: isIpv6 ? '::' : '0.0.0.0', port: ownPort });
  if (host === undefined) return { listen };
  return { listen, advertise: addressText({ host, port: ownPort }) };
}

/** Adds port 0 if none is given: hosting platforms tell a replica its address without a port. */
function withPort(address: string): string {
  if (/^[^:]+:\d+$|\]:\d+$/.test(address)) return address;
  return addressText({ host: address.replace(/^\[(.*)\]$/, '$1'), port: 0 });
}

/**
 * The local IP address that shares the longest prefix with a peer's address. Undefined if none
 * shares even the first octet or group.
 */
function nearestHost(streams: Streams, peers: readonly Endpoint[]): string | undefined {
  const others = peers.map(({ address }) => parseAddress(address).host.toLowerCase().split(/[.:]/));
  let best: { readonly host: string; readonly shared: number } | undefined;
  for (const { host } of streams.ownAddresses()) {
    if (isLoopback(host)) continue;
    const parts = host.toLowerCase().split(/[.:]/);
    for (const other of others) {
      const differsAt = parts.findIndex((part, at) => part !== other[at]);
      const shared = differsAt < 0 ? parts.length : differsAt;
      if (shared > (best?.shared ?? 0)) best = { host, shared };
    }
  }
  return best?.host;
}

/** All addresses of the DNS name. Empty if it does not resolve, as before any replica is ready. */
export function resolveDns(
  streams: Streams,
  dns: ClusterSettings['dns'],
): Promise<readonly Endpoint[]> {
  if (dns === undefined) return Promise.resolve([]);
  return new Promise((resolve) =>
    streams.resolve(dns.host, (hosts) => {
      const found = hosts instanceof QuorateError ? [] : hosts;
      resolve(found.map((host) => ({ name: '', address: addressText({ host, port: dns.port }) })));
    }),
  );
}

/**
 * The addresses in `peers` and `join`, which an existing cluster still uses while it switches to
 * `cluster`.
 */
export function configuredEndpoints({ peers = [], join = [] }: ClusterMemberOptions): Endpoint[] {
  const joined = join.filter((address) => address.trim() !== '');
  return [...peers, ...joined.map((address) => ({ name: '', address }))];
}

/** Merges the lists, keeping the first entry for each address. */
export function mergeEndpoints(...lists: readonly (readonly Endpoint[])[]): Endpoint[] {
  const all = lists.flat();
  return all.filter((each, at) => all.findIndex(({ address }) => address === each.address) === at);
}
