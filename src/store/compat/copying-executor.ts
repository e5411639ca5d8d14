/**
 * `compat/` has what a store does only while its cluster is at the level of an older release.
 * This executor is its one hook in the write path: it hands the commands that send events to `event-copier.ts`.
 */
import type { Changes } from '../../primitives/changes.ts';
import type { AnyRule, Rule } from '../../primitives/view.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import type { Receiver, Reply } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import { Executor } from '../runtime/executor.ts';
import type { EventCommand } from './copied-command.ts';
import { EventCopier } from './event-copier.ts';

export class CopyingExecutor extends Executor {
  readonly #core: Core;
  readonly #copier: EventCopier;

  constructor(core: Core, quotaBytes: number | undefined) {
    super(core);
    this.#core = core;
    this.#copier = new EventCopier(core, quotaBytes);
  }

  override send<Args, Result, Value>(
    rule: Rule<Args, Result, Value>,
    args: NoInfer<Args>,
    limits: Limits,
    blobs: readonly Uint8Array[],
    receiver: Receiver<Value>,
  ): void {
    const changes = (args as { changes?: Changes } | null)?.changes;
    if (changes?.events === undefined || this.cluster.has('kept-events'))
      return super.send(rule, args, limits, blobs, receiver);
    const reject = (error: unknown): void => receiver.reject(error);
    const proceed = (deadlineMs: number): void => {
      const left = (): Limits => ({
        signal: limits.signal,
        timeoutMs: deadlineMs - this.#core.clock.monotonicMs(),
      });
      const send: EventCommand<Value>['send'] = (changes, blobs) =>
        new Promise<Reply<Value>>((resolve, reject) =>
          super.send(rule, { ...args, changes }, left(), blobs, { resolve, reject }),
        );
      this.#copier
        .run({ changes, blobs, limits: left, send })
        .then((reply) => receiver.resolve(reply), reject);
    };
    // Only the cluster's first response tells whether the events need copies.
    this.holdPlace({ rule: rule as AnyRule, args, blobs }, limits, { proceed, reject });
  }
}
