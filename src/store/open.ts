/** Opens an embedded store, whose process is a cluster member. */

import { QuorateError } from '../base/errors.ts';
import type { NamesOf } from '../base/known-options.ts';
import { isLoopback, parseAddress } from '../engine/peers/address.ts';
import { caughtUp } from '../kv/caught-up.ts';
import { openKv } from '../kv/open-kv.ts';
import type { Member } from '../member/member.ts';
import { openMemberOn } from '../member/open-member.ts';
import { type MemberOptions, memberOptionNames } from '../member/options.ts';
import type { Tuning } from '../member/startup-options.ts';
import type { Ports } from '../ports/ports.ts';
import { embeddedRequestBytesMax } from '../primitives/native/protocol.ts';
import type { Backend } from './backends/backend.ts';
import { KvBackend } from './backends/kv-backend.ts';
import { answerStores } from './backends/store-calls.ts';
import { checkNumber } from './check-number.ts';
import { hasCode } from './runtime/failures.ts';
import { Store, type StoreOptions, storeOptionNames } from './store.ts';

/** Options of `openStore()`. */
export interface OpenStoreOptions extends MemberOptions, StoreOptions {
  /** How long history is retained so that interrupted watches can resume. Default one hour. */
  readonly historyMs?: number;
  /** The size at which the store rejects new data with `no-space`. May be Infinity. Default 2 GiB. */
  readonly quotaBytes?: number;
  /** Runs the member on a worker thread, so a blocked event loop does not stall the cluster. Default false. */
  readonly thread?: boolean;
  /** With `thread`: how long the session is renewed while the main thread is blocked. Default 60,000. */
  readonly blockedMsMax?: number;
  /** How long to wait for another process to release `dataDir`. Default 60,000 under PM2, otherwise 0. */
  readonly directoryWaitMs?: number;
}

export const openStoreOptionNames: NamesOf<OpenStoreOptions> = {
  ...memberOptionNames,
  ...storeOptionNames,
  quotaBytes: true,
  historyMs: true,
  thread: true,
  blockedMsMax: 'number',
  directoryWaitMs: 'number',
};

const directoryPollMs = 50;
const historyMsDefault = 3_600_000;
/** The others may be started later, by hand. */
const openingMsMax = 2 ** 31 - 1;
/** Ticks of a member until it stands for election. */
const electionTicks = 20;
const tickMsDefault = 50;

/** @throws QuorateError as `openStore` says */
export async function openStoreOn(
  ports: Ports,
  options: OpenStoreOptions,
  tuning: Tuning = {},
): Promise<Store> {
  return storeOn(await openBackend(ports, options, tuning), options);
}

/** Closes the backend if the store rejects its options. */
export async function storeOn(backend: Backend, options: OpenStoreOptions): Promise<Store> {
  try {
    return new Store(backend, { ...options, instance: options.name });
  } catch (error) {
    await backend.close();
    throw error;
  }
}

/** Opens the member on the current thread. */
export async function openBackend(
  ports: Ports,
  options: OpenStoreOptions,
  tuning: Tuning = {},
): Promise<KvBackend> {
  checkNumber('blockedMsMax', options.blockedMsMax);
  checkNumber('directoryWaitMs', options.directoryWaitMs);
  checkExposure(options);
  checkNumber('quotaBytes', options.quotaBytes, { min: 1 });
  const { signal } = options;
  try {
    return await open(ports, options, tuning);
  } catch (error) {
    // Its member closes then, and all that waits for it fails as `closing`.
    if (signal?.aborted !== true || !endsWith(error, signal)) throw error;
    throw new QuorateError('aborted', 'opening the store was aborted by its signal', {
      cause: signal.reason,
    });
  }
}

function endsWith(error: unknown, { reason }: AbortSignal): boolean {
  return error === reason || (error instanceof QuorateError && error.code === 'closing');
}

async function openWhenUnlocked(
  ports: Ports,
  options: OpenStoreOptions,
  tuning: Tuning,
): Promise<Member> {
  const { logger = ports.logger, dataDir, directoryWaitMs = 0 } = options;
  const untilMs = ports.clock.monotonicMs() + directoryWaitMs;
  for (let attempt = 1; ; attempt++) {
    try {
      return await openMemberOn(ports, options, tuning);
    } catch (error) {
      if (!hasCode(error, 'directory-locked') || ports.clock.monotonicMs() >= untilMs) throw error;
    }
    if (attempt === 1)
      logger.info({ dataDir }, 'waiting for another process to release the data directory');
    await new Promise<void>((resolve) => void ports.clock.after(directoryPollMs, resolve));
  }
}

async function open(ports: Ports, options: OpenStoreOptions, tuning: Tuning): Promise<KvBackend> {
  const { logger = ports.logger, signal, tickMs = tickMsDefault, name } = options;
  const member = await openWhenUnlocked(ports, options, tuning);
  member.onStoreCall(async () => {
    throw new QuorateError('no-leader', `instance ${name} is still opening the store`);
  });
  try {
    await member.joined;
    const kv = await openKv({
      member,
      ports,
      logger,
      electionTimeoutMs: tickMs * electionTicks,
      autoCompaction: { mode: 'periodic', retention: options.historyMs ?? historyMsDefault },
      storeRequestBytesMax: embeddedRequestBytesMax,
      compactEarly: true,
      quotaBytes: options.quotaBytes,
      timeoutMs: openingMsMax,
      ...(signal === undefined ? {} : { signal }),
    });
    await caughtUp(member);
    const { clock, random } = ports;
    member.onStoreCall(answerStores(kv, clock));
    return new KvBackend({ clock, random, logger, kv, member });
  } catch (error) {
    await member.close();
    // Where the member ended by itself, who waited for it is told only that it has closed.
    throw (await member.closed) ?? error;
  }
}

/** Whoever reaches a member without having to prove anything could read and write everything. */
function checkExposure({ name, peers, listen, listenAlso = [], secret, tls }: MemberOptions): void {
  if (secret !== undefined || tls !== undefined) return;
  const own = peers?.find((peer) => peer.name === name)?.address;
  for (const address of [listen ?? own ?? '127.0.0.1:0', ...listenAlso]) {
    if (isLoopback(parseAddress(address).host)) continue;
    const text = `${address} can be reached by other machines: give all members the same "secret", or "tls"`;
    throw new QuorateError('insecure-listener', text, { details: { address } });
  }
}
