/** Says why a replica is waiting, at increasing intervals, and what an operator can do. */
import { WaitingNotice } from '../../engine/cluster/waiting-notice.ts';
import type { OpenedBucket } from '../../ports/bucket.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';

export class Notices {
  readonly #clock: Clock;
  readonly #logger: Logger;
  readonly #firstAfterMs: number;
  #notice: WaitingNotice | undefined;

  /** @param firstAfterMs a shorter wait is normal, and is not logged */
  constructor(clock: Clock, logger: Logger, firstAfterMs: number) {
    this.#clock = clock;
    this.#logger = logger;
    this.#firstAfterMs = firstAfterMs;
  }

  waiting(message: string): void {
    const nowMs = this.#clock.monotonicMs();
    this.#notice ??= new WaitingNotice(nowMs, this.#firstAfterMs);
    if (this.#notice.isDue(nowMs)) this.#logger.warn({}, message);
  }

  /** Call it when the replica has stopped waiting. */
  reset(): void {
    this.#notice = undefined;
  }
}

export function restoreAdvice(bucket: OpenedBucket): string {
  return `If a majority of the voters is permanently gone, ${runRestore(bucket)}`;
}

/** The end of a sentence that tells an operator how to restore the store. */
export function runRestore({ flags }: OpenedBucket, { force = false } = {}): string {
  if (flags === undefined)
    return `call restoreCluster({ bucket${force ? ', force: true' : ''} }) of quorate/cluster`;
  return `run: quorate restore ${flags.map(shellWord).join(' ')}${force ? ' --force' : ''}`;
}

/** What happens next to a cluster that is down. @param leaseMs set if this replica would recover it */
export function downAdvice(bucket: OpenedBucket, leaseMs: number | undefined): string {
  if (leaseMs === undefined) return restoreAdvice(bucket);
  return `Unless it returns, it is recovered automatically once its lease has not been renewed for ${leaseMs} ms`;
}

/** Quotes text for a command that an operator may paste. */
export function shellWord(text: string): string {
  return /^[\w@%+=:,./-]+$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}

export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** The warning of a replica that closes while the cluster may still need its vote or its data. */
export function notLeftWarning(obstacle: string, dataDir: string): string {
  return `closing without having left the cluster: ${obstacle}. Keep ${dataDir} until the cluster has a quorum`;
}
