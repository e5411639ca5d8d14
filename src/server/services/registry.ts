/**
 * A registry that maps each method's generated descriptor to its handler. gRPC, the JSON gateway
 * and reflection all use it, so they always expose the same methods.
 */
import type { DescMessage, DescMethod, DescService, MessageShape } from '@bufbuild/protobuf';
import { assert } from '../../base/assert.ts';
import { methodOf } from '../../etcd/methods.ts';
import type { GrpcServer, StreamingHandler, UnaryHandler } from '../../grpc/server.ts';

type AnyMessage = MessageShape<DescMessage>;

/** A method and its handler. */
export type ServedMethod = { readonly description: DescMethod } & (
  | { readonly kind: 'unary'; readonly handler: UnaryHandler<AnyMessage, AnyMessage> }
  | { readonly kind: 'stream'; readonly handler: StreamingHandler<AnyMessage, AnyMessage> }
);

/** The handlers of one service, by the generated names of its methods. */
export type Handlers<Service extends DescService> = {
  readonly [Name in keyof Service['method']]: Service['method'][Name] extends {
    readonly methodKind: infer Kind;
    readonly input: infer Input extends DescMessage;
    readonly output: infer Output extends DescMessage;
  }
    ? Kind extends 'unary'
      ? UnaryHandler<MessageShape<Input>, MessageShape<Output>>
      : StreamingHandler<MessageShape<Input>, MessageShape<Output>>
    : never;
};

/** The methods that a server serves. */
export class ServiceRegistry {
  readonly #methods = new Map<string, ServedMethod>();
  readonly #services: DescService[] = [];

  /** Keyed by path: `/package.Service/Method`. */
  get methods(): ReadonlyMap<string, ServedMethod> {
    return this.#methods;
  }

  get services(): readonly DescService[] {
    return this.#services;
  }

  add<Service extends DescService>(service: Service, handlers: Handlers<Service>): this {
    assert(!this.#services.includes(service), () => `${service.typeName} is already registered`);
    this.#services.push(service);
    for (const description of service.methods) {
      const handler = (handlers as Readonly<Record<string, unknown>>)[description.localName];
      assert(
        typeof handler === 'function',
        () => `no handler is registered for ${description.name}`,
      );
      const kind = description.methodKind === 'unary' ? 'unary' : 'stream';
      const served = { kind, description, handler } as ServedMethod;
      this.#methods.set(`/${service.typeName}/${description.name}`, served);
    }
    return this;
  }

  /** Registers all methods with a gRPC server. */
  serve(grpc: GrpcServer): void {
    for (const served of this.#methods.values()) {
      const method = methodOf(served.description);
      if (served.kind === 'unary') grpc.unary(method, served.handler);
      else grpc.stream(method, served.handler);
    }
  }
}
