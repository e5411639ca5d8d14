/** Without authentication, anyone who can reach a member could join it, and read and write everything. */
import { QuorateError } from '../base/errors.ts';
import { isLoopback, parseAddress } from '../engine/peers/address.ts';
import { settled } from '../ports/settled.ts';
import type { Streams } from '../ports/streams.ts';
import type { MemberOptions } from './options.ts';

type Listening = Pick<Partial<MemberOptions>, 'name' | 'peers' | 'listen' | 'listenAlso'>;

/** The first address to listen on that other machines could reach. */
export async function exposedAddress(
  streams: Pick<Streams, 'resolve'>,
  { name, peers, listen, listenAlso = [] }: Listening,
): Promise<string | undefined> {
  const own = peers?.find((peer) => peer.name === name)?.address;
  for (const address of [listen ?? own ?? '127.0.0.1:0', ...listenAlso]) {
    const { host } = parseAddress(address);
    if (isLoopback(host)) continue;
    const ips = await settled<readonly string[]>((then) => streams.resolve(host, then));
    if (!ips.every(isLoopback)) return address;
  }
  return undefined;
}

/** @throws QuorateError `insecure-listener`, `name-not-resolved` */
export async function checkExposure(
  streams: Pick<Streams, 'resolve'>,
  options: MemberOptions,
): Promise<void> {
  if (options.secret !== undefined || options.tls || options.allowInsecure === true) return;
  const address = await exposedAddress(streams, options);
  if (address === undefined) return;
  const text = `${address} can be reached by other machines: give all members the same "secret", or "tls", or set allowInsecure: true on a private network`;
  throw new QuorateError('insecure-listener', text, { details: { address } });
}
