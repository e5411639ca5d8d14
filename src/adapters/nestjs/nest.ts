/** The parts of Nest that the module uses. Nest is an optional peer, so it is loaded on first use. */
import { QuorateError } from '../../base/errors.ts';
import { peerPackage } from '../../platform/application-package.ts';

export type Class = new (...args: never[]) => object;

/** A decorator of a constructor's parameter or of a property. */
export type Injection = PropertyDecorator & ParameterDecorator;

/** Nest's record of a provider. */
export interface Wrapper {
  readonly token: unknown;
  readonly metatype: unknown;
  readonly instance: unknown;
  readonly inject?: unknown;
  readonly isAlias: boolean;
  readonly isTransient: boolean;
  isDependencyTreeStatic(): boolean;
  isDependencyTreeDurable(): boolean;
}

export interface Module {
  readonly metatype: unknown;
  readonly providers: ReadonlyMap<unknown, Wrapper>;
  /** Modules start in descending order of this number, and from Nest 11 on, stop in ascending order. */
  distance: number;
}

export type Modules = ReadonlyMap<string, Module>;

/** Modules with a higher place start earlier. Those of the application lie between 0 and `Number.MAX_VALUE`. */
export function placeHooks(module: Module, place: number): void {
  module.distance = place;
  // Nest 12.8 sorts by this first, and assigns it just before it does.
  Object.defineProperty(module, 'hooksPriority', { get: () => place, set() {} });
}

export interface ContextId {
  /** What the application's `ContextIdStrategy` gives durable providers as `REQUEST`. */
  readonly payload?: unknown;
}

export interface ModuleRef {
  registerRequestByContextId(request: unknown, context: object): void;
  resolve(token: unknown, context: object): Promise<unknown>;
}

interface Packages {
  readonly common: {
    Inject(token: string): Injection;
    Injectable(options: object): ClassDecorator;
    readonly Logger: new (context: string) => { log(message: string): void };
  };
  readonly core: {
    readonly ModulesContainer: Class;
    readonly ModuleRef: Class;
    readonly HttpAdapterHost: Class;
    readonly ContextIdFactory: { getByRequest(request: unknown): ContextId };
  };
}

/** @throws QuorateError `invalid-config` */
export function nest<Name extends keyof Packages>(name: Name): Packages[Name] {
  const found = peerPackage(`@nestjs/${name}`);
  if (found !== undefined) return found as Packages[Name];
  throw new QuorateError('invalid-config', `quorate/nestjs needs @nestjs/${name}: install it`);
}

/** An HTTP, HTTPS or HTTP/2 server. */
interface Server {
  prependListener(event: 'request', listener: (...args: never[]) => void): unknown;
}

/** Undefined in an application without HTTP. */
export function httpServerOf(modules: Modules): Server | undefined {
  const { HttpAdapterHost } = nest('core');
  const host = [...modules.values()]
    .map(({ providers }) => providers.get(HttpAdapterHost))
    .find((wrapper) => wrapper !== undefined);
  const server = Object(host?.instance).httpAdapter?.getHttpServer?.();
  return typeof server?.prependListener === 'function' ? server : undefined;
}
