/**
 * Opens a member: locks its directory, starts its listener, then constructs it. A failure releases
 * everything acquired so far.
 */
import { QuorateError } from '../base/errors.ts';
import type { Event } from '../engine/event.ts';
import { isLoopback, parseAddress } from '../engine/peers/address.ts';
import type { DirectoryLock } from '../ports/disk.ts';
import type { Ports } from '../ports/ports.ts';
import { settled } from '../ports/settled.ts';
import type { Address } from '../ports/streams.ts';
import { advertisedAddress } from './cluster/advertised.ts';
import { checkLinkSecurity, LinkDriver } from './drivers/link-driver.ts';
import { Member } from './member.ts';
import type { MemberOptions } from './options.ts';
import type { Tuning } from './startup-options.ts';
import { credentialFiles } from './tls/credential-files.ts';

/**
 * Opens a member on these ports. `openMember` calls it with the platform's ports.
 * @throws QuorateError as documented on `openMember`
 */
export async function openMemberOn(
  ports: Ports,
  options: MemberOptions,
  tuning: Tuning = {},
): Promise<Member> {
  options.signal?.throwIfAborted();
  // An unset environment variable would give all members the same name.
  if (typeof options.name !== 'string' || options.name === '') {
    throw new QuorateError(
      'invalid-config',
      'a member needs a `name` that is unique and stable across restarts',
    );
  }
  checkLinkSecurity(options);
  // Rejects wrong paths before the directory is locked.
  credentialFiles(ports, options.tls?.credentials);
  await settled((done) => ports.disk.makeDirectory('', done));
  const lock = await settled<DirectoryLock>((then) => ports.disk.lock('', then));
  return openLocked(ports, { options, lock, tuning });
}

async function openLocked(
  ports: Ports,
  init: {
    readonly options: MemberOptions;
    readonly lock: DirectoryLock;
    readonly tuning: Tuning;
  },
): Promise<Member> {
  const { options, lock, tuning } = init;
  const own = options.peers?.find((peer) => peer.name === options.name);
  const { signal, logger = ports.logger, tls, service } = options;
  let member: Member | undefined;
  const deliver = (event: Event): void => member?.deliver(event);
  const { streams, clock } = ports;
  const clusterId = tls && tuning.isManaged ? () => member?.engine.clusterId ?? 0 : undefined;
  const links = new LinkDriver({ streams, clock, logger, deliver, tls, service, clusterId });
  try {
    const address = await listen(links, options.listen ?? own?.address ?? '127.0.0.1:0');
    for (const further of options.listenAlso ?? []) await listen(links, further);
    signal?.throwIfAborted();
    const advertise = advertisedAddress({
      stated: options.advertise ?? own?.address,
      listening: address,
      ownAddresses: () => streams.ownAddresses(),
      logger,
    });
    checkReplacing(options, advertise);
    member = new Member({ ports, options, lock, links, address, advertise, tuning });
  } catch (error) {
    await new Promise<void>((resolve) => links.close(() => resolve()));
    await new Promise<void>((resolve) => lock.release(() => resolve()));
    throw error;
  }
  // From here on, the member releases these resources itself, however it stops.
  const opened = member;
  const close = (): void => void opened.close();
  signal?.addEventListener('abort', close, { once: true });
  void opened.closed.then(() => signal?.removeEventListener('abort', close));
  await opened.open();
  return opened;
}

/**
 * Requires authentication for `replaceLostDisk`. Otherwise any process could claim to replace a
 * member's lost disk, and evict the members one by one.
 */
function checkReplacing({ replaceLostDisk, secret, tls }: MemberOptions, advertise: string): void {
  const isProven = (secret !== undefined && secret !== '') || tls?.credentials !== undefined;
  if (replaceLostDisk !== true || isProven || isLoopback(parseAddress(advertise).host)) return;
  const text = `replaceLostDisk on the non-loopback address ${advertise} requires "secret" or "tls"`;
  throw new QuorateError('insecure-listener', text);
}

function listen(links: LinkDriver, address: string): Promise<Address> {
  return settled((then) => links.listen(parseAddress(address), then));
}
