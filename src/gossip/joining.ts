/** Joins through user-supplied addresses, once or with retries. */
import { QuorateError } from '../base/errors.ts';
import { wrongValue } from '../base/known-options.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Clock } from '../ports/clock.ts';
import type { Address, Streams } from '../ports/streams.ts';
import type { ExchangeFailure } from '../swim/api.ts';
import { ownAddress } from '../swim/exchanges.ts';
import { sameAddress } from '../swim/member-table.ts';
import { gossipPort, parseAddress } from './address.ts';
import type { JoinResult } from './api.ts';

/** An address that was not joined. */
export interface JoinFailure extends ExchangeFailure {
  readonly address: string;
}

/** The outcome of one attempt to join. */
export interface JoinAttempt {
  readonly joined: number;
  readonly failures: readonly JoinFailure[];
}

/** The resolved numeric addresses, and the resolution failures. */
export interface ResolvedAddresses {
  readonly found: readonly Address[];
  readonly failures: readonly JoinFailure[];
}

/**
 * Parses and resolves `host[:port]` strings. Rejects with `invalid-config` if one is malformed. The
 * member's `own` address counts as a failure, because all members may share one join list.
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
  const failures: JoinFailure[] = [];
  await Promise.all(
    parsed.map(async ({ text, address: { host: name, port } }) => {
      const hosts = await resolve(streams, name);
      if (hosts instanceof QuorateError) {
        failures.push({ address: text, kind: 'silent', reason: hosts.message });
        return;
      }
      for (const host of hosts) {
        if (sameAddress({ host, port }, own)) failures.push({ address: text, ...ownAddress });
        else found.push({ host, port });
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

/** Returns the attempt as the application sees it. Throws `gossip-join-failed` if all failed. */
export function joinResult(attempt: JoinAttempt): JoinResult {
  const failures = attempt.failures.map(({ address, reason }) => ({ address, reason }));
  if (attempt.joined > 0 || failures.length === 0) return { joined: attempt.joined, failures };
  const remedy = failedAs(attempt, 'rejected') ? '. Check that the key and label match' : '';
  const message = `could not join any member: ${describeFailures(attempt)}${remedy}`;
  throw new QuorateError('gossip-join-failed', message, { details: { failures } });
}

export function failedAs({ failures }: JoinAttempt, kind: JoinFailure['kind']): boolean {
  return failures.some((failure) => failure.kind === kind);
}

export function describeFailures({ failures }: JoinAttempt): string {
  return failures.map(({ address, reason }) => `${address}: ${reason}`).join('; ');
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
