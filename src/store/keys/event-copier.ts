/** Decides which events of a command get a copy (see `event-copies.ts`), and warns about those that get none. */
import { warnOnce } from '../../base/warnings.ts';
import { type ByteString, toText } from '../../primitives/byte-string.ts';
import { eventCopyPrefix } from '../../primitives/record-keys.ts';
import { hasFeature } from '../runtime/active-features.ts';
import type { Reply } from '../runtime/calls.ts';
import { levelRemedy } from '../runtime/cluster-mode.ts';
import type { Core } from '../runtime/core.ts';
import type { EventCommand } from '../runtime/executor.ts';
import { hasCode } from '../runtime/failures.ts';
import { CopiedCommand } from './copied-command.ts';
import { CopyBudget } from './copy-budget.ts';
import { type Copy, prefixOf, tagged } from './event-copies.ts';

const defaultQuotaBytes = 2 * 2 ** 30;
/** Of the quota, for each workflow. */
const budgetShare = 1 / 16;

export class EventCopier {
  readonly #core: Core;
  readonly #budgetBytes: number;
  readonly #budgets = new Map<ByteString, CopyBudget>();

  /** @param options those of `openStore()` have the quota */
  constructor(core: Core, options: object) {
    this.#core = core;
    const { quotaBytes } = options as { quotaBytes?: number };
    this.#budgetBytes = Math.min(quotaBytes ?? defaultQuotaBytes, defaultQuotaBytes) * budgetShare;
  }

  async run<Value>(command: EventCommand<Value>): Promise<Reply<Value>> {
    const core = this.#core;
    // Other backends reject every event.
    const needsCopies = core.executor.cluster.isNative && !hasFeature(core, 'release-0.7');
    const copies = needsCopies ? this.#copiesFor(command) : [];
    if (copies.length === 0) return command.send(command.changes, command.blobs);
    const { queue } = copies[0]!.event;
    const prefix = toText(prefixOf(queue));
    const { reply, rejection } = await new CopiedCommand(core, command, copies).send();
    if (rejection === undefined) this.#warn(queue, `their copies stay under ${prefix} for 30 days`);
    else if (hasCode(rejection, 'access-denied'))
      this.#warnOfLoss(
        queue,
        `this user may not write copies: grant its role readwrite on the prefix ${prefix}`,
      );
    else this.#warnOfLoss(queue, 'a copy did not fit into a request, or into the store');
    return reply;
  }

  #copiesFor({ changes, blobs }: EventCommand<unknown>): Copy[] {
    const { puts = [], deletes = [], pushes = [], events = [] } = changes;
    // A write that sends an event again frees the space of its old copy.
    const replacesCopy = deletes.some((key) => key.startsWith(eventCopyPrefix));
    const starts = new Map<string, Uint8Array>();
    // The first push of an id starts its run.
    for (const [at, { queue, id, ifExists }] of [...pushes.entries()].reverse())
      if (ifExists === 'replace-finished') starts.set(`${queue}/${id}`, blobs[puts.length + at]!);
    const copies: Copy[] = [];
    for (const [position, event] of events.entries()) {
      const { queue, id } = event;
      const start = starts.get(`${queue}/${id}`);
      if (start === undefined) continue;
      const copy = { event: tagged(this.#core, event), start, position };
      if (replacesCopy || this.#budgetOf(queue).admits(copy, copies.length)) copies.push(copy);
      else {
        const why = `the copies under ${toText(prefixOf(queue))} have used up their space: delete those that you do not need`;
        this.#warnOfLoss(queue, why);
      }
    }
    return copies;
  }

  #budgetOf(queue: ByteString): CopyBudget {
    if (!this.#budgets.has(queue))
      this.#budgets.set(queue, new CopyBudget(this.#core, prefixOf(queue), this.#budgetBytes));
    return this.#budgets.get(queue)!;
  }

  #warnOfLoss(queue: ByteString, why: string): void {
    this.#warn(queue, `they are then lost, because ${why}`);
  }

  #warn(queue: ByteString, fate: string): void {
    // The window may have ended since the previous check.
    if (this.#core.executor.cluster.has('release-0.7')) return;
    warnOnce(
      `the send-or-start events of "${toText(queue)}" still end with their run, if it fails or does not read them; ${fate}. To pass them on, ${levelRemedy}`,
      this.#core.logger,
    );
  }
}
