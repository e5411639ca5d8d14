/** The queues that an application registers. All registrations of a name describe one queue. */
import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { wrongValue } from '../../base/known-options.ts';
import type { Queue } from '../../store/queues/queue.ts';
import type { WorkflowOptions } from '../../store/queues/workflow.ts';
import type { Store } from '../../store/store.ts';
import type { FormatLike } from '../../store/values/formats.ts';
import { sameValue } from '../../store/values/same-value.ts';
import type { Modules } from './nest.ts';

/** A queue or workflow, with the options of `store.queue()` or `store.workflow()`. */
export interface RegisterQueueOptions extends WorkflowOptions {
  /** The name for `InjectQueue` and `Processor`. */
  readonly name: string;
  /** The format or schema of its values. Default: `json()`. */
  readonly format?: FormatLike<unknown, never> | { readonly '~standard': object };
  /** Makes it a workflow. Default false. */
  readonly workflow?: boolean;
}

export const registrationsToken = 'QuorateRegistrations';

/** The injection token of a queue or workflow, for `app.get()`, `inject` and `overrideProvider()`. */
export function getQueueToken(name: string): string {
  if (typeof name !== 'string') throw wrongValue('the name of a queue', name, 'text');
  return `QuorateQueue_${name}`;
}

/**
 * Merges the registrations, so that options in the producer's module also reach the worker.
 * @throws QuorateError `invalid-config`
 */
export function registeredQueue(store: Store, modules: Modules, name: string): Queue<unknown> {
  const registrations = [...modules.values()]
    .flatMap(
      ({ providers }) =>
        (providers.get(registrationsToken)?.instance ?? []) as RegisterQueueOptions[],
    )
    .filter((each) => each.name === name);
  const invalid = (problem: string) =>
    new QuorateError('invalid-config', `the queue ${stringifyJson(name)} ${problem}`);
  if (registrations.length === 0)
    throw invalid(
      'has a processor, but is not registered: import QuorateModule.registerQueue({ name })',
    );
  const merged = new Map<string, unknown>();
  for (const [option, value] of registrations.flatMap((each) => Object.entries(each))) {
    const known = merged.get(option);
    if (known === undefined) merged.set(option, value);
    else if (value !== undefined && !(option === 'format' ? isSameFormat : sameValue)(known, value))
      throw invalid(`is registered with two values of \`${option}\`: keep one`);
  }
  const { name: _, format, workflow, ...options } = Object.fromEntries(merged);
  const args = [name, format as FormatLike<unknown> | undefined, options] as const;
  return workflow ? store.workflow(...args) : store.queue(...args);
}

/** Each `json()` is a new object. Schemas cannot be compared, so they must be identical. */
function isSameFormat(one: unknown, other: unknown): boolean {
  return (
    one === other ||
    ['encode', 'decode', '~standard'].every((name) => Object(one)[name] === Object(other)[name])
  );
}
