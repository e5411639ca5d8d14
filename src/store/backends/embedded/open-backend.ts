/** Opens the backend of an embedded store, whose process is a cluster member. */

import { checkNumber } from '../../../base/check-number.ts';
import { QuorateError } from '../../../base/errors.ts';
import { hasCluster } from '../../../cluster/has-cluster.ts';
import type { ClusterOptions } from '../../../cluster/options.ts';
import type { ClusterPorts } from '../../../cluster/replica/open-replica.ts';
import { identityPath } from '../../../engine/log/identity.ts';
import { caughtUp } from '../../../kv/caught-up.ts';
import { openKv } from '../../../kv/open-kv.ts';
import { checkExposure } from '../../../member/exposure.ts';
import type { Member } from '../../../member/member.ts';
import { openMemberOn } from '../../../member/open-member.ts';
import type { Tuning } from '../../../member/startup-options.ts';
import type { Ports } from '../../../ports/ports.ts';
import { sleep } from '../../../ports/sleep.ts';
import { embeddedRequestBytesMax } from '../../../primitives/native/protocol.ts';
import { withDiskBudget } from '../../../storage/budgeted-ports.ts';
import type { Backend } from '../backend.ts';
import { hasCode } from '../calls/failures.ts';
import { KvBackend } from '../kv-backend.ts';
import { gateCalls, untilLeaseEnds } from '../lease-gate.ts';
import { serveStoreCalls } from '../store-calls.ts';
import { connectSuccessors } from '../successors.ts';
import { withCertificate } from '../with-certificate.ts';
import { openClusteredBackend, partsOf } from './clustered.ts';
import type { OpenStoreOptions } from './open-options.ts';

const directoryPollMs = 50;
/** An empty store needs more. This rejects a number of MiB or GiB. */
const diskBytesMin = 2 ** 20;
const historyMsDefault = 3_600_000;
/** The time allowed for opening. Effectively unlimited: other members may be started much later. */
const openingMsMax = 2 ** 31 - 1;
/** The election timeout in ticks. */
const electionTicks = 20;
const tickMsDefault = 50;

/** Opens the member on the current thread. @throws QuorateError as documented for `openStore` */
export async function openBackend(
  given: Ports,
  options: OpenStoreOptions,
  tuning: Tuning = {},
): Promise<Backend> {
  checkNumber('blockedMsMax', options.blockedMsMax);
  checkNumber('directoryWaitMs', options.directoryWaitMs);
  if (!hasCluster(options)) await checkExposure(given.streams, options);
  checkNumber('quotaBytes', options.quotaBytes, { min: 1 });
  checkNumber('diskBytesMax', options.diskBytesMax, { min: diskBytesMin });
  const ports = withDiskBudget(given, options.diskBytesMax);
  const { signal, logger = ports.logger } = options;
  try {
    return await withCertificate({ ...ports, logger }, options.tls, () =>
      hasCluster(options) ? openClustered(ports, options, tuning) : open(ports, options, tuning),
    );
  } catch (error) {
    // An abort closes the member, so pending calls reject with `closing`.
    if (signal?.aborted !== true || !endsWith(error, signal)) throw error;
    throw new QuorateError('aborted', 'opening the store was aborted by its signal', {
      cause: signal.reason,
    });
  }
}

function endsWith(error: unknown, { reason }: AbortSignal): boolean {
  return error === reason || (error instanceof QuorateError && error.code === 'closing');
}

async function whenUnlocked<Opened>(
  ports: Ports,
  options: OpenStoreOptions,
  open: () => Promise<Opened>,
): Promise<Opened> {
  const { logger = ports.logger, dataDir, directoryWaitMs = 0 } = options;
  const untilMs = ports.clock.monotonicMs() + directoryWaitMs;
  for (let attempt = 1; ; attempt++) {
    try {
      return await open();
    } catch (error) {
      if (!hasCode(error, 'directory-locked') || ports.clock.monotonicMs() >= untilMs) throw error;
    }
    if (attempt === 1)
      logger.info({ dataDir }, 'waiting for another process to release the data directory');
    await sleep(ports.clock, directoryPollMs);
  }
}

async function open(ports: Ports, options: OpenStoreOptions, tuning: Tuning): Promise<KvBackend> {
  const { logger = ports.logger } = options;
  const isNew = await new Promise((resolve) =>
    ports.disk.stat(identityPath, (found) => resolve(hasCode(found, 'file-not-found'))),
  );
  const member = await whenUnlocked(ports, options, () =>
    openMemberOn(ports, options, { ...tuning, hidesAdditions: true }),
  );
  try {
    const backend = await serveStore(ports, member, options, () => {
      return member.successors && connectSuccessors({ ...ports, logger }, member.successors);
    });
    // Credentials without any peer suggest a replica whose `cluster` option went missing.
    const { secret, tls, peers, join, discovery } = options;
    const isAlone = [peers, join, discovery].every((each) => each === undefined);
    if (isNew && isAlone && (secret !== undefined || tls !== undefined)) {
      const text = `founded a new, empty store in ${options.dataDir}, because neither \`cluster\`, \`peers\` nor \`join\` is set`;
      logger.warn({}, text);
    }
    return backend;
  } catch (error) {
    await member.close();
    // If the member stopped by itself, report the cause: pending calls only see that it closed.
    throw (await member.closed) ?? error;
  }
}

function openClustered(
  ports: ClusterPorts,
  options: OpenStoreOptions & { readonly cluster: ClusterOptions },
  tuning: Tuning,
): Promise<Backend> {
  const { signal: _, ...unabortable } = options;
  return whenUnlocked(ports, options, () =>
    openClusteredBackend({
      ports,
      options,
      tuning: { rests: true, ...tuning, hidesAdditions: true, retriesDisk: true },
      // Omit the signal: an abort would close the member while it may still need the store's group
      // to write its final backup.
      serve: (member) => serveStore(ports, member, unabortable),
    }),
  );
}

/** Opens the store's group on a member, and serves connected stores from it once it has caught up. */
async function serveStore(
  ports: Ports,
  member: Member,
  options: OpenStoreOptions,
  connectSuccessors?: () => Backend | undefined,
): Promise<KvBackend> {
  const { logger = ports.logger, signal, tickMs = tickMsDefault } = options;
  member.onStoreCall(async () => {
    throw new QuorateError('no-leader', `instance ${member.name} is still opening the store`);
  });
  await member.joined;
  const kv = await openKv({
    member,
    ports,
    logger,
    electionTimeoutMs: tickMs * electionTicks,
    autoCompaction: { mode: 'periodic', retention: options.historyMs ?? historyMsDefault },
    storeRequestBytesMax: embeddedRequestBytesMax,
    compactEarly: true,
    isEmbedded: true,
    quotaBytes: options.quotaBytes,
    timeoutMs: openingMsMax,
    ...(signal === undefined ? {} : { signal }),
  });
  await caughtUp(member);
  // The lease begins some time after the first writes, and may be another replica's setting.
  const recoversAutomatically = (): boolean =>
    (hasCluster(options) && options.cluster.recover === 'auto') ||
    member.engine.system.roles?.isLeased === true;
  if (member.manager !== undefined) gateCalls(kv, member.manager, recoversAutomatically);
  else if (options.join !== undefined) await untilLeaseEnds(member, signal);
  const { clock, random } = ports;
  member.onStoreCall(serveStoreCalls(kv, clock, member.closed));
  // On the application's thread, a holder would delay every replica's writes while that is blocked.
  const leaseHolder = options.thread === false ? undefined : partsOf(kv).store.leaseHolder;
  return new KvBackend({ clock, random, logger, kv, member, connectSuccessors, leaseHolder });
}
