/** What a worker does about the items that its code is too old for. */

import { QuorateError } from '../../base/errors.ts';
import { expiryMessage } from '../../primitives/queue/lifecycle.ts';
import { deferRun, deferralMs, versionTimeoutOf } from '../../primitives/queue/newer-code.ts';
import { type Claimed, releaseItem } from '../../primitives/queue/work.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { MissingPatch } from '../workflows/patch-check.ts';
import type { StepHost } from '../workflows/step-host.ts';
import { Deferrals } from './deferrals.ts';

const warnEveryMs = 60_000;

export const expiredText = 'a queue item waited too long for newer code and was dead-lettered';

export class OldCode {
  readonly #context: QueueContext;
  readonly #deferred = new Deferrals();
  #warnedMs = Number.NEGATIVE_INFINITY;

  constructor(context: QueueContext) {
    this.#context = context;
  }

  noteSetAside({ id, count, version }: NonNullable<Claimed['setAside']>): void {
    const own = this.#context.newerPolicy.version ?? 0;
    this.#log(
      { id: nameOfWire(id), count, version },
      `they need version ${version}, and this worker has ${own}`,
    );
  }

  /**
   * Puts a run back. Resolves to an error if the caller must fail it instead.
   * @param at the `order` of its latest outcome
   */
  async putBack(
    { id, claim }: StepHost,
    { patch }: MissingPatch,
    at: number,
  ): Promise<QuorateError | undefined> {
    const { core, name, queue } = this.#context;
    const { client, executor, logger } = core;
    const task = { action: 'return an item to its queue', fields: { queue: name, id } };
    const error = expiryMessage(`calls patched("${patch}")`);
    const jitter = client.backend.random.fraction();
    this.#log({ id, patch }, `they took the patch "${patch}", which this worker's code lacks`);
    if (core.executor.cluster.has('item-versions')) {
      const reply = await client.persist(task, () =>
        executor.run(deferRun, { queue, claim, error, jitter }),
      );
      if (reply?.value) logger.error({ ...task.fields, error }, expiredText);
      return undefined;
    }
    const waitedMs = this.#deferred.note(id, at, core.clock.monotonicMs());
    if (waitedMs >= versionTimeoutOf(this.#context.settings)) {
      this.#deferred.delete(id);
      return new QuorateError('workflow-mismatch', error);
    }
    const delayMs = deferralMs(waitedMs, this.#deferred.size, jitter);
    await client.persist(task, () => executor.run(releaseItem, { queue, claim, delayMs }));
    return undefined;
  }

  #log(fields: object, why: string): void {
    const { core, name } = this.#context;
    const nowMs = core.clock.monotonicMs();
    const warns = nowMs - this.#warnedMs >= warnEveryMs;
    if (warns) this.#warnedMs = nowMs;
    core.logger[warns ? 'warn' : 'debug'](
      { queue: name, ...fields },
      `queue items wait for newer code: ${why}`,
    );
  }
}
