/** Leader election: one instance runs the handler, and the next takes over when it stops. */

import type { CancelSignal } from '../../base/cancel-signal.ts';
import { whenFired } from '../../base/cancel-signal.ts';
import { readOptions } from '../../base/known-options.ts';
import { namedKey } from '../backends/key-layout.ts';
import type { Core } from '../runtime/core.ts';
import { handlerContext } from '../runtime/handler-context.ts';
import { signalOf } from '../runtime/handler-signal.ts';
import { checkWork, isClosingError } from '../runtime/task-tracker.ts';
import { type AcquireOptions, acquire, type Held, type HeldLock } from './lock.ts';

const isEndless = true;

/** Waits for a lock through outages, a full store and changed credentials. @throws `aborted`, `closing` */
export function campaign(
  core: Core,
  key: string,
  signal: CancelSignal | undefined,
  onLeaving?: AcquireOptions['onLeaving'],
): Promise<HeldLock> {
  const task = {
    action: 'join a leader election',
    fields: { key },
    signal,
    isFinal: () => core.phase.hasReached('ending'),
  };
  return core.client.supervise(task, () => acquire(core, key, { signal, onLeaving }));
}

/**
 * Runs `work` while this instance leads. If it loses leadership, the handler's signal fires, and the
 * instance campaigns again once the handler has settled.
 */
export function lead<Result>(
  core: Core,
  name: string,
  work: (leading: Held) => Result | Promise<Result>,
  options: { readonly signal?: AbortSignal | undefined },
): Promise<Result> {
  const leading = async (beforeCallback: () => void): Promise<Result> => {
    options = readOptions(options, { signal: 'signal' });
    checkWork(work);
    const key = namedKey('lead', name);
    const { tasks, phase } = core;
    for (;;) {
      // Rejecting now could end the process while the application still closes its dependencies.
      if (phase.current === 'interrupted')
        await new Promise((resolve) =>
          whenFired([phase.signal('ending'), options.signal], resolve),
        );
      const held = await campaign(core, key, options.signal);
      try {
        phase.throwIfReached('ending');
        if (phase.current === 'interrupted') continue;
        beforeCallback();
        const signals = signalOf(held).nest();
        const result = await tasks.whileLeading(() =>
          handlerContext.extend({ signals }, () => work(held)),
        );
        if (!held.lost) return result;
      } catch (err) {
        // A fenced write can fail before the session notices that its lease was revoked.
        await held.release();
        if (phase.current === 'interrupted' && isClosingError(err)) continue;
        if (!held.lost) throw err;
        core.logger.info(
          { err, name },
          'a leader handler stopped after losing leadership; campaigning again',
        );
      } finally {
        await held.release();
      }
    }
  };
  return core.tasks.run(leading, isEndless);
}
