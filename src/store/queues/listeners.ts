/** The listeners of `work()`. Nothing waits for them, and their errors change nothing. */
import type { QueueContext } from '../items/queue-context.ts';
import type { AttemptInfo, Listeners, QueueWorkOptions } from './work-options.ts';

export function listenersOf(
  { core, name: queue }: QueueContext,
  options: QueueWorkOptions,
): Listeners {
  const guarded = (name: keyof Listeners) => {
    const listener = options[name];
    if (listener === undefined) return undefined;
    return async (item: AttemptInfo, ...rest: unknown[]): Promise<void> => {
      try {
        await Reflect.apply(listener, options, [item, ...rest]);
      } catch (err) {
        core.logger.error({ queue, id: item.id, err }, `the ${name} listener of a worker threw`);
      }
    };
  };
  return {
    onStarted: guarded('onStarted'),
    onCompleted: guarded('onCompleted'),
    onAttemptFailed: guarded('onAttemptFailed'),
  };
}
