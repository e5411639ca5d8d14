/** What a worker does about the items that its code is too old for. */

import { expiryMessage } from '../../primitives/queue/lifecycle.ts';
import { deferRun } from '../../primitives/queue/newer-code.ts';
import type { Claimed } from '../../primitives/queue/work.ts';
import { nameOfWire } from '../backends/key-layout.ts';
import type { QueueContext } from '../items/queue-context.ts';
import type { MissingPatch } from '../workflows/patch-check.ts';
import type { StepHost } from '../workflows/step-host.ts';

const warnEveryMs = 60_000;

export const expiredText = 'a queue item waited too long for newer code and was dead-lettered';

export class OldCode {
  readonly #context: QueueContext;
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

  async putBack({ id, claim }: StepHost, { patch }: MissingPatch): Promise<void> {
    const { core, name, queue } = this.#context;
    const { client, executor, logger } = core;
    const task = { action: 'return an item to its queue', fields: { queue: name, id } };
    const error = expiryMessage(`calls patched("${patch}")`);
    const jitter = client.backend.random.fraction();
    this.#log({ id, patch }, `they took the patch "${patch}", which this worker's code lacks`);
    const reply = await client.persist(task, () =>
      executor.run(deferRun, { queue, claim, error, jitter }),
    );
    if (reply?.value) logger.error({ ...task.fields, error }, expiredText);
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
