/** The decorators that mark a provider as a worker, and the search for such providers. */
import { QuorateError } from '../../base/errors.ts';
import { readOptions, wrongValue } from '../../base/known-options.ts';
import type { ItemRun } from '../../store/items/item-run.ts';
import { type QueueWorkOptions, workOptionNames } from '../../store/queues/work-options.ts';
import type { WorkflowRun } from '../../store/queues/workflow.ts';
import { type Module, type ModuleRef, type Modules, nest, type Wrapper } from './nest.ts';

/** The options of `queue.work()`. The module supplies the signal. */
export type ProcessorOptions = Omit<QueueWorkOptions, 'signal'>;

/** An optional base class, which makes the compiler check that a processor has its method. */
export abstract class WorkerHost {
  /** The handler of `work()`. `run` is an `ItemRun` or a `WorkflowRun`. */
  abstract process(value: unknown, run: Pick<ItemRun | WorkflowRun, 'id'>): unknown;
}

const eventOptions = {
  active: 'onStarted',
  completed: 'onCompleted',
  failed: 'onAttemptFailed',
  'dead-lettered': 'onFailed',
  cancelled: 'onCancelled',
} as const;

/** Stands for `onStarted`, `onCompleted`, `onAttemptFailed`, `onFailed` or `onCancelled` of `work()`. */
export type WorkerEvent = 'active' | 'completed' | 'failed' | 'dead-lettered' | 'cancelled';

// Properties, so that a subclass inherits them.
const processorKey = Symbol.for('quorate.processor');
const eventsKey = Symbol.for('quorate.events');
type Events = readonly (readonly [WorkerEvent, PropertyKey])[];
type Call = (...args: unknown[]) => unknown;

/** Makes a provider's `process(value, run)` the handler of a registered queue or workflow. */
export function Processor(
  queue: string | { readonly name: string; readonly scope?: number },
  options: ProcessorOptions = {},
): ClassDecorator {
  const given = typeof queue === 'object' ? queue : { name: queue };
  const { name, scope } = readOptions(given, { name: 'text', scope: 'number' });
  options = readOptions(options, workOptionNames);
  if (typeof name !== 'string') throw wrongValue('the name of a queue', name, 'text');
  return (target) => {
    if (scope !== undefined) nest('common').Injectable({ scope })(target);
    Reflect.set(target, processorKey, { name, options });
  };
}

/** Makes a processor's method a listener or hook of its worker. */
export function OnWorkerEvent(event: WorkerEvent): MethodDecorator {
  if (!Object.hasOwn(eventOptions, event))
    throw wrongValue('the worker event', event, `one of ${Object.keys(eventOptions).join(', ')}`);
  return ({ constructor: type }, method) => {
    const others = eventsOf(type).filter((each) => each[0] !== event || each[1] !== method);
    Reflect.set(type, eventsKey, [...others, [event, method]]);
  };
}

function eventsOf(type: object): Events {
  return Reflect.get(type, eventsKey) ?? [];
}

export interface FoundProcessor {
  readonly name: string;
  readonly options: ProcessorOptions;
  readonly handler: Call;
}

/** @throws QuorateError `invalid-config` */
export function findProcessors(modules: Modules): FoundProcessor[] {
  return [...modules.values()].flatMap((module) =>
    [...module.providers.values()].flatMap((wrapper) => processorOf(module, wrapper) ?? []),
  );
}

function processorOf(module: Module, wrapper: Wrapper): FoundProcessor | undefined {
  // A value or a factory's result reveals its class only through the instance.
  const type =
    wrapper.metatype && !wrapper.inject ? wrapper.metatype : Object(wrapper.instance).constructor;
  if (wrapper.isAlias || typeof type !== 'function' || !(processorKey in type)) return undefined;
  if (!isScoped(wrapper) && typeof Object(wrapper.instance).process !== 'function')
    throw new QuorateError(
      'invalid-config',
      `the processor ${type.name} needs a method process(value, run)`,
    );
  const { name, options: given } = type[processorKey];
  const options = { ...given };
  for (const [event, method] of eventsOf(type)) {
    const earlier: Call | undefined = options[eventOptions[event]];
    const calls = [earlier, methodOf(module, wrapper, method)];
    options[eventOptions[event]] = (...args: unknown[]) =>
      Promise.all(calls.map(async (call) => void (await call?.(...args))));
  }
  return { name, options, handler: methodOf(module, wrapper, 'process') };
}

function isScoped(wrapper: Wrapper): boolean {
  return wrapper.isTransient || !wrapper.isDependencyTreeStatic();
}

/**
 * A scoped provider is created for each call, with the first argument as its `REQUEST`. The application's
 * `ContextIdStrategy` gets that argument too, and decides which calls share durable providers.
 */
function methodOf(module: Module, wrapper: Wrapper, method: PropertyKey): Call {
  if (!isScoped(wrapper)) return (...args) => Object(wrapper.instance)[method](...args);
  const core = nest('core');
  const moduleRef = module.providers.get(core.ModuleRef)!.instance as ModuleRef;
  return async (...args) => {
    const [request] = args;
    const context = core.ContextIdFactory.getByRequest(request);
    // A durable provider outlives the call, so it gets the strategy's payload if there is one.
    const isDurable = wrapper.isDependencyTreeDurable();
    moduleRef.registerRequestByContextId(
      isDurable ? (context.payload ?? request) : request,
      context,
    );
    return Object(await moduleRef.resolve(wrapper.token, context))[method](...args);
  };
}
