/** Runs a worker with all that belongs to it: the queue's stored options, its hooks and its schedules. */
import { hasCode } from '../backends/calls/failures.ts';
import { durationOf, ifGiven } from '../items/options.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { runSchedules } from '../stored-schedules/waker.ts';
import { concurrencyOf } from './concurrency.ts';
import { hooksOf, hookWorker, subscribe } from './hooks.ts';
import { listenersOf } from './listeners.ts';
import type { StoredSettings } from './stored-settings.ts';
import type { QueueWorkOptions } from './work-options.ts';
import { type Task, Worker } from './worker.ts';
import { workerSignals } from './worker-signals.ts';

/** Resolves once the worker has stopped. */
export async function runWorker<Value>(
  context: QueueContext<Value>,
  settings: StoredSettings,
  work: Task,
  options: QueueWorkOptions<Value>,
): Promise<void> {
  const { concurrency: given = 1, signal } = options;
  const concurrency = concurrencyOf(context, given);
  const { core, name } = context;
  const drainMs = ifGiven('drainMs', options.drainMs, durationOf) ?? core.drainMsDefault;
  const abandonAfterMs =
    ifGiven('abandonAfterMs', options.abandonAfterMs, durationOf) ?? context.abandonAfterMs;
  const hooks = hooksOf(options);
  const listeners = listenersOf(context, options);
  const { quit, stop, isDrainEnding, outer, dispose } = workerSignals(core, signal, drainMs);
  const shared = {
    concurrency,
    abandonAfterMs,
    quit,
    stop,
    isDrainEnding,
    outer,
  };
  const worker = new Worker(context, work, shared, listeners);
  try {
    if (!settings.areStoredByWorker || hooks.length > 0 || work.batch !== undefined) {
      const isFinal = (error: unknown): boolean =>
        hasCode(error, 'native-store-required') || hasCode(error, 'invalid-name');
      const task = {
        action: 'store the options of a queue',
        fields: { queue: name },
        signal: quit,
        isFinal,
      };
      await core.client.supervise(task, () =>
        Promise.all([
          work.batch && core.executor.cluster.require('batches', 'workBatch()', { signal: quit }),
          // Register hooks first, because a new retention setting may remove items before their
          // hooks have run.
          ...hooks.map((hook) => subscribe(context, hook, { signal: quit })),
          settings.storeAsWorker({ signal: quit }),
        ]),
      );
    }
    await core.tasks.run(() =>
      Promise.all([
        worker.run(),
        ...hooks.map((hook) => hookWorker(context, hook, shared).run()),
        runSchedules(context, quit),
      ]),
    );
  } catch (error) {
    if (!quit.aborted || !(hasCode(error, 'closing') || hasCode(error, 'aborted'))) throw error;
  } finally {
    dispose();
  }
}
