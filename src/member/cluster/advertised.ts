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

/** Networks within the machine: of containers, of virtual machines, tunnels. */
const inner =
  /^(docker|br-|veth|virbr|cni|cali|flannel|lxc|lxd|podman|vmnet|vboxnet|tun|tap|utun|wg)/;

/** What is known of the way to a member. */
export interface Advertising {
  /** What the application says: `host:port`. */
  readonly stated: string | undefined;
  readonly listening: HostPort;
  readonly ownAddresses: () => readonly OwnAddress[];
  readonly logger: Logger;
}

/** The address, `host:port`, under which a member is known to the others. */
export function advertisedAddress(about: Advertising): string {
  const { stated, listening, ownAddresses, logger } = about;
  const { host, port } = stated === undefined ? listening : parseAddress(stated);
  if (!isWildcard(host)) return stated ?? addressText({ host, port });
  const own = reachable(ownAddresses(), host);
  const [chosen, ...others] = own;
  const address = addressText({ host: chosen?.host ?? '127.0.0.1', port });
  const facts = { address, others: others.map((each) => each.host) };
  if (chosen === undefined)
    logger.warn(
      facts,
      'no external network address was found, so other hosts cannot reach this member',
    );
  else if (others.length > 0) {
    logger.warn(
      facts,
      'this host has several addresses and one was picked automatically: set "advertise" to choose',
    );
  }
  return address;
}

/** The likeliest first: those of the machine itself, and of IPv4, which everybody speaks. */
function reachable(own: readonly OwnAddress[], listening: string): readonly OwnAddress[] {
  const isUsual = ({ host }: OwnAddress): boolean => !host.includes(':');
  const fit = own.filter(
    (each) => !isLoopback(each.host) && (listening.includes(':') || isUsual(each)),
  );
  const outer = fit.filter(({ network }) => !inner.test(network));
  const usable = outer.length > 0 ? outer : fit;
  return [...usable.filter(isUsual), ...usable.filter((each) => !isUsual(each))];
}
