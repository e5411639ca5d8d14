/**
 * Uploads on request. Requests that arrive together share one run: a read barrier, and an upload that
 * begins after it. A response never takes long, so the caller of a slow run repeats its request.
 */
import { assert } from '../../base/assert.ts';
import { CancelController } from '../../base/cancel-signal.ts';
import { hasCode } from '../../base/has-code.ts';
import type { Archiver } from '../../member/archive/archiver.ts';
import type { Ports } from '../../ports/ports.ts';
import { sleep } from '../../ports/sleep.ts';
import type { MemberControl } from '../member/member-control.ts';
import type { FlushProgress, FlushRequest } from '../messages.ts';
import { withTimeout } from '../pacer.ts';
import { messageOf } from '../replica/notices.ts';

/** Shorter than the timeout of a forwarded request. */
const responseMsMax = 700;
/** Bounds how long an upload is retried for callers that may have given up. */
const runMsMax = 30_000;
const retryMs = 100;
/**
 * Each upload costs money, so the runs for requests that can wait are this far apart on average. A token
 * bucket lets a long chain of jobs go at the bucket's own speed.
 */
const sharedRunEveryMs = 500;
const sharedRunBurst = 100_000;
/** Joins this member's ticket and the coordinator's. */
const ticketSeparator = ' ';
/** No member has issued it, so the repeated request goes to the coordinator. */
const foreignTicket = '-';

type AskCoordinator = (ticket: string | undefined) => Promise<FlushProgress>;

export class Flusher {
  readonly #ports: Pick<Ports, 'clock'>;
  readonly #member: MemberControl;
  readonly #archiver: () => Archiver | undefined;
  /** Tells this member's tickets from those of others. */
  readonly #prefix: string;
  #started = 0;
  /** When the token bucket is full again. */
  #refilledMs = Number.NEGATIVE_INFINITY;
  #completed = 0;
  /** Fires when the run in progress ends. */
  #running: CancelController | undefined;
  #failure: { readonly error: unknown; readonly atMs: number } | undefined;

  constructor(
    ports: Pick<Ports, 'clock' | 'random'>,
    member: MemberControl,
    archiver: () => Archiver | undefined,
  ) {
    this.#ports = ports;
    this.#member = member;
    this.#archiver = archiver;
    this.#prefix = `${member.clusterId}-${member.id}-${ports.random.uint32()}:`;
  }

  hasIssued(ticket: string | undefined): boolean {
    return ticket?.startsWith(this.#prefix) === true;
  }

  /** The coordinator uploads. This member steps in if that cannot use the bucket. */
  async route(
    request: FlushRequest,
    askCoordinator: AskCoordinator,
    access: { readonly isHealthy: boolean },
  ): Promise<FlushProgress> {
    const { ticket, canWait } = request;
    if (this.#member.leads) return this.answer(ticket, canWait);
    if (this.hasIssued(ticket)) return this.#answerBeside(request, askCoordinator);
    const progress = await askCoordinator(ticket);
    const stepsIn = progress.failure !== undefined && access.isHealthy;
    return stepsIn ? this.answer(undefined, canWait) : progress;
  }

  async answer(ticket: string | undefined, canWait?: boolean): Promise<FlushProgress> {
    const member = this.#member;
    const next = this.#started + 1;
    const [own] = ticket?.split(ticketSeparator) ?? [];
    const needed = this.hasIssued(own) ? Number(own!.slice(this.#prefix.length)) : next;
    const sinceMs = member.nowMs();
    const untilMs = sinceMs + responseMsMax;
    const hasLed = member.leads;
    while (!(this.#completed >= needed)) {
      if (member.stopped.aborted) throw member.stopped.reason;
      // Another run here would only compete with the new coordinator's.
      if (hasLed && !member.leads) return { ticket: foreignTicket };
      if (member.nowMs() >= untilMs) {
        // A failure makes callers start again and members step in, so an old one is not reported.
        const recent = this.#failure && this.#failure.atMs >= sinceMs ? this.#failure : undefined;
        const failure = this.#archiver()?.failure ?? recent?.error;
        return { ticket: this.#prefix + needed, failure: failure ? messageOf(failure) : undefined };
      }
      const dueMs = canWait
        ? this.#refilledMs - (sharedRunBurst - 1) * sharedRunEveryMs
        : -Infinity;
      if (member.nowMs() >= dueMs) this.#running ??= this.#start(canWait);
      const wakeMs = this.#running === undefined ? Math.min(dueMs, untilMs) : untilMs;
      await sleep(this.#ports.clock, wakeMs - member.nowMs(), [this.#running ?? member.stopped]);
    }
    return {};
  }

  /**
   * For a member that has stepped in, or no longer coordinates. While the coordinator uploads too, this
   * member can lose every race for the next segment, so the upload of either one ends the request.
   */
  async #answerBeside(
    { ticket, canWait }: FlushRequest,
    askCoordinator: AskCoordinator,
  ): Promise<FlushProgress> {
    const [, known] = ticket?.split(ticketSeparator) ?? [];
    // This member's own run goes on without a coordinator, and reports its own failures.
    const asking = askCoordinator(known).catch((err: unknown) => {
      this.#member.logger.debug({ err }, 'could not ask the coordinator for an upload');
      return undefined;
    });
    const own = await this.answer(ticket, canWait);
    if (own.ticket === undefined) return own;
    const theirs = await asking;
    const hasUploaded = theirs !== undefined && theirs.ticket === undefined && !theirs.lacksBucket;
    if (hasUploaded) return {};
    const other = theirs?.ticket ?? known;
    if (other === undefined) return own;
    const isAdvancing = theirs?.ticket !== undefined && theirs.failure === undefined;
    const failure = isAdvancing ? undefined : own.failure;
    return { ticket: own.ticket + ticketSeparator + other, failure };
  }

  #start(takesToken: boolean | undefined): CancelController {
    const ended = new CancelController();
    if (takesToken)
      this.#refilledMs = Math.max(this.#refilledMs, this.#member.nowMs()) + sharedRunEveryMs;
    void this.#run(++this.#started).then(() => {
      this.#running = undefined;
      ended.fire(undefined);
    });
    return ended;
  }

  async #run(number: number): Promise<void> {
    const { clock } = this.#ports;
    const { stopped } = this.#member;
    try {
      await this.#member.awaitWrites();
      const archiver = this.#archiver();
      if (archiver === undefined) throw new Error("the cluster's record has not been read yet");
      const limits = { timeoutMs: runMsMax, parent: stopped };
      await withTimeout(clock, limits, (signal) => archiver.flush(signal, false));
      assert(number === this.#started, 'two uploads on request overlap');
      this.#completed = number;
      this.#failure = undefined;
    } catch (error) {
      // The upload is stopped when the coordinator or the key changes, which says nothing about the bucket.
      if (!hasCode(error, 'aborted')) this.#failure = { error, atMs: this.#member.nowMs() };
      await sleep(clock, retryMs, [stopped]);
    }
  }
}
