/** Sends a run's requests to the store. They resolve to undefined if the claim has ended. */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import type { ClaimRef } from '../../primitives/queue/lifecycle.ts';
import { reportProgress } from '../../primitives/queue/work.ts';
import type { Rule } from '../../primitives/view.ts';
import type { Step } from '../../primitives/workflow/journal.ts';
import { hasCode, isRejection } from '../backends/calls/failures.ts';
import { afterBackup, needsBackup } from '../items/push-backups.ts';
import type { Reply } from '../runtime/calls.ts';
import type { Call } from './branch.ts';
import type { HostLink } from './step-host.ts';

/** Keeps the batches of a wide run short, and with them the blocks of the event loop. */
const inFlightMax = 128;

type OwnArgs<Args> = Omit<Args, 'queue' | 'claim' | 'step' | 'caught'> & { claim?: ClaimRef };

interface CommandOptions {
  readonly blobs?: readonly Uint8Array[] | undefined;
  /** It starts the call, so it is dropped if the call is no longer wanted. */
  readonly starts?: boolean;
  /** It pushes items whose ids derive from this run. */
  readonly pushes?: boolean;
}

const outermost = (call: Call): Call => (call.branch.group ? outermost(call.branch.group) : call);

export class StepCommands {
  readonly #link: HostLink;
  /** Cluster time minus this process's monotonic time, as of the latest response. */
  #offsetMs = 0;
  #inFlight = 0;
  #unanswered = 0;
  readonly #waiting: (() => void)[] = [];

  constructor(link: HostLink) {
    this.#link = link;
  }

  /** An estimate of cluster time. */
  get nowMs(): number {
    return this.#link.host.context.core.clock.monotonicMs() + this.#offsetMs;
  }

  /** Whether the run waits for the store to respond, other than to a long poll. */
  get isWaiting(): boolean {
    return this.#unanswered > 0;
  }

  /** Retries through outages, or until `signal` fires. */
  async request<Value>(
    action: string,
    send: () => Promise<Reply<Value>>,
    signal?: CancelSignal,
  ): Promise<Reply<Value> | undefined> {
    const { host } = this.#link;
    const { client, clock } = host.context.core;
    const task = {
      action,
      fields: { queue: host.context.name, id: host.id },
      isFinal: isRejection,
    };
    if (signal === undefined) this.#unanswered++;
    try {
      const reply = await client.supervise(signal ? { ...task, signal } : task, send);
      this.#offsetMs = reply.nowMs - clock.monotonicMs();
      return reply;
    } catch (error) {
      if (signal?.aborted) return undefined;
      if (!hasCode(error, 'lock-lost') && !hasCode(error, 'closing')) throw error;
      host.lose(error.details.cancelled === true);
      return undefined;
    } finally {
      if (signal === undefined) this.#unanswered--;
    }
  }

  /**
   * Sends a command that renews the claim.
   * @param isWanted checked if the command had to wait for others
   */
  async change<Value>(
    action: string,
    send: () => Promise<Reply<Value>>,
    isWanted?: () => boolean,
  ): Promise<Reply<Value> | undefined> {
    const waits = this.#inFlight >= inFlightMax;
    if (waits) await new Promise<void>((resolve) => this.#waiting.push(resolve));
    else this.#inFlight++;
    try {
      if (waits && isWanted?.() === false) return undefined;
      const reply = await this.request(action, send);
      if (reply !== undefined) this.#link.host.renewed();
      return reply;
    } finally {
      const next = this.#waiting.shift();
      if (next === undefined) this.#inFlight--;
      else next();
    }
  }

  /** Undefined if the run's push needs no backup. Otherwise resolves to whether the run still has its claim. */
  whenBackedUp(): Promise<boolean> | undefined {
    const { host } = this.#link;
    if (!needsBackup(host)) return undefined;
    const { core, queue } = host.context;
    const renew = () => core.executor.run(reportProgress, { queue, claim: host.claim });
    return this.change('back up the push of a run', () => afterBackup(host, renew)).then(Boolean);
  }

  /** Sends a command about one call, and returns the call's record. */
  async about<Args>(
    call: Call,
    action: string,
    rule: Rule<Args, Step>,
    own: NoInfer<OwnArgs<Args>>,
    { blobs, starts = false, pushes = false }: CommandOptions = {},
  ): Promise<Step | undefined> {
    const { context, claim } = this.#link.host;
    // The store tracks what the handler itself has caught, also before a map, which has no record.
    // For what branches catch, see `markReruns`.
    const { caught } = outermost(call);
    const { ref, beside } = call;
    const step = beside !== undefined && context.workflow ? { ...ref, beside } : ref;
    const args = { queue: context.queue, claim, step, caught, ...own } as Args;
    const isWanted = () =>
      !starts || (call.state === 'working' && call.branch.lostAt === undefined);
    const run = () => context.core.executor.run(rule, args, {}, blobs);
    const send = pushes ? () => afterBackup(this.#link.host, run) : run;
    return (await this.change(action, send, isWanted))?.value;
  }
}
