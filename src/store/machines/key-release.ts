/**
 * Shortens the idempotency keys of work that has succeeded. It commits like a command, so it follows the
 * work's own commands, and cannot bring back a key that has expired or a machine that was deleted.
 */
import { write } from '../../primitives/keys.ts';
import type { AnyRule } from '../../primitives/view.ts';
import { FieldReceiver, type Receiver } from '../runtime/calls.ts';
import type { Core } from '../runtime/core.ts';
import type { Batch } from './batch.ts';
import type { Committer } from './committer.ts';
import { MachineCall } from './machine-call.ts';

/** Safe to repeat. */
export async function releaseKeys(core: Core, committer: Committer, work: string): Promise<void> {
  for (let hasMore = true; hasMore;) {
    const receiver = new FieldReceiver<boolean, 'value'>('value');
    const call = new KeyRelease(work, receiver);
    if (core.executor.track(call, {})) committer.add(call);
    hasMore = await receiver.promise;
  }
}

/** Releases as many keys as fit in a batch. Its result is whether there may be more. */
class KeyRelease extends MachineCall {
  readonly state = undefined;
  readonly holding = undefined;
  readonly mayUseMargin = true;
  readonly #work: string;

  constructor(work: string, receiver: Receiver<boolean>) {
    super(write as AnyRule, [work], [], receiver);
    this.#work = work;
  }

  runIn(_: Core, batch: Batch): void {
    const work = this.#work;
    for (const key of batch.keysHeldBy(work)) {
      const kept = batch.result(key);
      const holders = kept?.holders?.filter((holder) => holder !== work);
      if (holders?.length !== kept?.holders?.length)
        batch.rewriteResult(key, { ...kept!, holders });
      if (batch.isFull) break;
    }
    this.outcome = { ok: true, value: batch.isFull };
  }
}
