/** Joins through user-supplied addresses, once or with retries. */
import { QuorateError } from '../base/errors.ts';
import { wrongValue } from '../base/known-options.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Address, Streams } from '../ports/streams.ts';
import { gossipPort, parseAddress } from './address.ts';
import type { JoinResult } from './api.ts';

/** The resolved numeric addresses, and the resolution failures. */
export interface ResolvedAddresses {
  readonly found: readonly Address[];
  readonly failures: JoinResult['failures'];
}

/**
 * Parses and resolves `host[:port]` strings. Rejects with `invalid-config` if one is malformed. The
 * member's `own` address is excluded: all members may share one join list, and the first to start
 * must not count joining itself as success and stop retrying.
 */
export async function resolveAddresses(
  streams: Streams,
  texts: readonly string[],
  own: Address,
): Promise<ResolvedAddresses> {
  if (!Array.isArray(texts)) throw wrongValue('addresses', texts, 'a list');
  const defaults = { host: '127.0.0.1', port: gossipPort };
  const parsed = texts.map((text) => ({ text, address: parseAddress(text, defaults, 'join') }));
  const found: Address[] = [];
  const failures: { address: string; reason: string }[] = [];
  await Promise.all(
    parsed.map(async ({ text, address }) => {
      const hosts = await resolve(streams, address.host);
      if (hosts instanceof QuorateError) failures.push({ address: text, reason: hosts.message });
      else {
        for (const host of hosts) {
          if (host !== own.host || address.port !== own.port) {
            found.push({ host, port: address.port });
          } else failures.push({ address: text, reason: "the address is this member's own" });
        }
      }
    }),
  );
  return { found, failures };
}

function resolve(streams: Streams, host: string): Promise<readonly string[] | QuorateError> {
  return new Promise((settle) => {
    streams.resolve(host, settle);
  });
}

/** Returns the error for a join in which every address failed. */
export function joinFailed(failures: JoinResult['failures']): QuorateError {
  const reasons = failures.map(({ address, reason }) => `${address}: ${reason}`).join('; ');
  return new QuorateError('gossip-join-failed', `could not join any member: ${reasons}`, {
    details: { failures },
  });
}

/** Options of {@link keepJoining}. */
export interface KeepJoiningOptions {
  readonly clock: Clock;
  readonly intervalMs: number;
  /** 0 means no limit. */
  readonly attemptsMax: number;
  /** Makes one attempt. Rejects on failure. */
  readonly attempt: () => Promise<unknown>;
  /** Whether joining is no longer necessary. */
  readonly done: () => boolean;
  readonly failed: (error: unknown, attempts: number, last: boolean) => void;
}

/**
 * Tries immediately and then at each interval, until it succeeds, is `done` or runs out of
 * attempts.
 */
export function keepJoining(options: KeepJoiningOptions): Cancel {
  let cancelled = false;
  let timer: Cancel | undefined;
  let attempts = 0;
  const attempt = async (): Promise<void> => {
    if (cancelled || options.done()) return;
    attempts++;
    try {
      await options.attempt();
    } catch (error) {
      if (cancelled) return;
      const last = options.attemptsMax > 0 && attempts >= options.attemptsMax;
      options.failed(error, attempts, last);
      if (!last) timer = options.clock.after(options.intervalMs, () => void attempt());
    }
  };
  void attempt();
  return () => {
    cancelled = true;
    timer?.();
  };
}
