/** `quorate/nestjs`: a NestJS module for the store, its queues and their workers. */

import { Lifecycle, type ShutdownOptions } from './adapters/nestjs/lifecycle.ts';
import {
  type Class,
  type Injection,
  type Modules,
  nest,
  placeHooks,
} from './adapters/nestjs/nest.ts';
import {
  getQueueToken,
  type RegisterQueueOptions,
  registeredQueue,
  registrationsToken,
} from './adapters/nestjs/queues.ts';
import { guarded } from './adapters/nestjs/signals.ts';
import { closeStores, tracked } from './adapters/nestjs/stores.ts';
import { whenFired } from './base/cancel-signal.ts';
import { checkNumber } from './base/check-number.ts';
import { notOptions, readOptions, readValue, wrongValue } from './base/known-options.ts';
import {
  type ClusterStoreOptions,
  type ConnectMembersOptions,
  type ConnectStoreOptions,
  connectStore,
  type OpenStoreOptions,
  openStore,
  type SharedStoreOptions,
  type Store,
  type WithAnyLogger,
} from './store.ts';

export type { ShutdownOptions } from './adapters/nestjs/lifecycle.ts';
export {
  OnWorkerEvent,
  Processor,
  type ProcessorOptions,
  type WorkerEvent,
  WorkerHost,
} from './adapters/nestjs/processors.ts';
export { getQueueToken, type RegisterQueueOptions } from './adapters/nestjs/queues.ts';

/** A store for the module to use and to close. */
export interface GivenStore {
  /** An open store, such as `memoryStore()`. */
  readonly store: Store;
}

type Embedded = WithAnyLogger<OpenStoreOptions | SharedStoreOptions | ClusterStoreOptions>;
type Remote = WithAnyLogger<ConnectStoreOptions | ConnectMembersOptions>;

/** The options of `openStore()` or `connectStore()`, or a store. `logger` defaults to Nest's. */
export type QuorateModuleOptions = ShutdownOptions &
  (
    | WithAnyLogger<
        | OpenStoreOptions
        | SharedStoreOptions
        | ClusterStoreOptions
        | ConnectStoreOptions
        | ConnectMembersOptions
      >
    | GivenStore
  );

/** A provider for `useClass` or `useExisting`. */
export interface QuorateOptionsFactory {
  createQuorateOptions(): QuorateModuleOptions | Promise<QuorateModuleOptions>;
}

/** Options of `forRootAsync()`. It needs one of `useFactory`, `useClass` and `useExisting`. */
export interface QuorateModuleAsyncOptions {
  /** The modules that export what is injected. Default: none. */
  readonly imports?: readonly unknown[];
  /** The tokens of the factory's arguments. Default: none. */
  readonly inject?: readonly unknown[];
  /** Returns the options. Default: none. */
  readonly useFactory?: (
    ...injected: never[]
  ) => QuorateModuleOptions | Promise<QuorateModuleOptions>;
  /** A class to create and ask for the options. Default: none. */
  readonly useClass?: new (
    ...injected: never[]
  ) => QuorateOptionsFactory;
  /** The token of a provider to ask for the options. Default: none. */
  readonly useExisting?: unknown;
}

/** A dynamic module, for `imports`. */
export interface QuorateDynamicModule {
  readonly module: new () => object;
}

const optionsToken = 'QuorateOptions';
const storeToken = 'QuorateStore';
const asyncOptionNames = {
  imports: 'list',
  inject: 'list',
  useFactory: 'function',
  useClass: 'function',
  useExisting: true,
};

/** The injection token of the store, for `app.get()`, `inject` and `overrideProvider()`. */
export function getStoreToken(): string {
  return storeToken;
}

/** Injects the store. */
export function InjectStore(): Injection {
  return nest('common').Inject(storeToken);
}

/** Injects a queue or workflow that this module has registered or imported. */
export function InjectQueue(name: string): Injection {
  return nest('common').Inject(getQueueToken(name));
}

class QuorateStoreModule {}
class QuorateHooksModule {}

// biome-ignore-start lint/complexity/noStaticOnlyClass: Nest identifies a module by its class.
/** Import `forRoot()` or `forRootAsync()` once, and `registerQueue()` wherever a queue is injected. */
export class QuorateModule {
  /** Opens the store for all modules, and runs their processors. */
  static forRoot(options: QuorateModuleOptions): QuorateDynamicModule {
    return QuorateModule.forRootAsync({ useFactory: () => options });
  }

  /** Like `forRoot()`, with options from other providers. @throws QuorateError `invalid-config` */
  static forRootAsync(options: QuorateModuleAsyncOptions): QuorateDynamicModule {
    options = readOptions(options, asyncOptionNames);
    const hooks = hooksProvider(QuorateHooksModule, -1);
    const module = {
      module: QuorateStoreModule,
      global: true,
      imports: [...(options.imports ?? []), { module: QuorateHooksModule, providers: [hooks] }],
      providers: [
        ...optionsProviders(options),
        {
          provide: storeToken,
          inject: [optionsToken],
          useFactory: (given: QuorateModuleOptions) => tracked((cancel) => storeOf(given, cancel)),
        },
        {
          provide: Lifecycle,
          inject: [storeToken, nest('core').ModulesContainer, optionsToken],
          useFactory: (...args: ConstructorParameters<typeof Lifecycle>) => new Lifecycle(...args),
        },
        hooksProvider(QuorateStoreModule, Infinity),
      ],
      exports: [storeToken, Lifecycle],
    };
    return module;
  }

  /** Closes every store of the module in this process. Call it after a failed start, when Nest calls no hook. */
  static close(): Promise<void> {
    return closeStores();
  }

  /** Provides queues and workflows to the importing module. */
  static registerQueue(...queues: RegisterQueueOptions[]): QuorateDynamicModule {
    const handles = queues.map(({ name }) => ({
      provide: getQueueToken(name),
      inject: [storeToken, nest('core').ModulesContainer],
      useFactory: (store: Store, modules: Modules) => registeredQueue(store, modules, name),
    }));
    const module = {
      module: QuorateModule,
      providers: [{ provide: registrationsToken, useValue: queues }, ...handles],
      exports: handles.map((each) => each.provide),
    };
    return module;
  }
}
// biome-ignore-end lint/complexity/noStaticOnlyClass: see above

/**
 * Nest has no hook before `onModuleDestroy`, so one module takes a place before all others, and one
 * behind them.
 */
function hooksProvider(host: Class, place: number) {
  const useFactory = (lifecycle: Lifecycle, modules: Modules): object => {
    const hosts = [...modules.values()].filter((each) => each.metatype === host);
    if (hosts.length > 1)
      throw wrongValue('the number of imports of QuorateModule.forRoot()', hosts.length, '1');
    placeHooks(hosts[0]!, place);
    return { ...lifecycle.hooks };
  };
  return {
    provide: 'QuorateHooks',
    inject: [Lifecycle, nest('core').ModulesContainer],
    useFactory,
  };
}

function optionsProviders({
  useFactory,
  inject = [],
  useClass,
  useExisting,
}: QuorateModuleAsyncOptions): object[] {
  if (useFactory) return [{ provide: optionsToken, inject, useFactory }];
  const source = useClass ?? useExisting;
  if (!source)
    throw wrongValue(
      'useFactory',
      useFactory,
      'a function, unless `useClass` or `useExisting` is set',
    );
  const ask = (factory: QuorateOptionsFactory) => factory.createQuorateOptions();
  return [
    ...(useClass ? [useClass] : []),
    { provide: optionsToken, inject: [source], useFactory: ask },
  ];
}

async function storeOf(options: QuorateModuleOptions, cancel: AbortController) {
  if (typeof options !== 'object' || options === null)
    throw notOptions(options, { dataDir: true, cluster: true });
  const { drainMs, graceMs, onStopped, ...given } = options;
  checkNumber('drainMs', drainMs);
  checkNumber('graceMs', graceMs);
  readValue('onStopped', onStopped ?? null, 'function');
  if (isGiven(given)) {
    const store = await readOptions(given, { store: true }).store;
    if (typeof store?.close !== 'function')
      throw wrongValue('store', store, 'an open store, such as memoryStore()');
    return store;
  }
  const logger = given.logger ?? new (nest('common').Logger)('Quorate');
  if (isRemote(given)) return connectStore({ ...given, logger });
  const stated = { drainMs, graceMs, leaveTimeoutMs: Number(given.cluster?.leaveTimeoutMs) || 0 };
  return guarded(() => embed({ ...given, logger }, cancel), cancel, stated);
}

function embed(options: Embedded, cancel: AbortController): Promise<Store> {
  readValue('signal', options.signal ?? null, 'signal');
  const unlisten = whenFired([options.signal ?? undefined], (reason) => cancel.abort(reason));
  return openStore({ ...options, signal: cancel.signal }).finally(unlisten);
}

function isGiven(options: object): options is GivenStore {
  return Reflect.get(options, 'store') !== undefined;
}

function isRemote(options: Embedded | Remote): options is Remote {
  return ['endpoints', 'client'].some((name) => Reflect.get(options, name) !== undefined);
}
