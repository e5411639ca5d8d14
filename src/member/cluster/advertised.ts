/**
 * The address at which the other members reach this one. A member that listens on all addresses of its
 * machine must advertise one of them, because nobody can connect to `0.0.0.0`.
 */
import {
  addressText,
  type HostPort,
  isLoopback,
  isWildcard,
  parseAddress,
} from '../../engine/peers/address.ts';
import type { Logger } from '../../ports/logger.ts';
import type { OwnAddress } from '../../ports/streams.ts';

/**
 * Matches the names of host-internal network interfaces: containers, virtual machines and tunnels.
 */
const inner =
  /^(docker|br-|veth|virbr|cni|cali|flannel|lxc|lxd|podman|vmnet|vboxnet|tun|tap|utun|wg)/;

/** The inputs for choosing the address to advertise. */
export interface Advertising {
  /** The configured `host:port`, if any. */
  readonly stated: string | undefined;
  readonly listening: HostPort;
  readonly ownAddresses: () => readonly OwnAddress[];
  readonly logger: Logger;
}

/** Returns the `host:port` that this member advertises to its peers. */
export function advertisedAddress(about: Advertising): string {
  const { stated, listening, ownAddresses, logger } = about;
  const { host, port: statedPort } = stated === undefined ? listening : parseAddress(stated);
  const port = statedPort || listening.port;
  if (!isWildcard(host)) return stated && statedPort !== 0 ? stated : addressText({ host, port });
  const own = reachable(ownAddresses(), host);
  const [chosen, ...others] = own;
  const address = addressText({ host: chosen?.host ?? '127.0.0.1', port });
  const fields = { address, others: others.map((each) => each.host) };
  if (chosen === undefined)
    logger.warn(
      fields,
      'no external network address was found, so other hosts cannot reach this member',
    );
  else if (others.length > 0) {
    logger.warn(
      fields,
      'this host has several addresses and one was picked automatically: set "advertise" to choose',
    );
  }
  return address;
}

/** Candidate addresses, best first: external interfaces are preferred, and IPv4 precedes IPv6. */
function reachable(own: readonly OwnAddress[], listening: string): readonly OwnAddress[] {
  const isUsual = ({ host }: OwnAddress): boolean => !host.includes(':');
  const fit = own.filter(
    (each) => !isLoopback(each.host) && (listening.includes(':') || isUsual(each)),
  );
  const outer = fit.filter(({ network }) => !inner.test(network));
  const usable = outer.length > 0 ? outer : fit;
  return [...usable.filter(isUsual), ...usable.filter((each) => !isUsual(each))];
}
