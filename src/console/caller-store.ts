/**
 * Runs store operations for one console request. They take the same path as an application's calls,
 * as the logged-in user. So they obey the same permissions, and also work on a cluster that still
 * runs store operations as etcd transactions, before `quorate finalize`.
 */
import { AssertionError } from '../base/assert.ts';
import type { Clock } from '../ports/clock.ts';
import {
  decodeMessage,
  encodeMessage,
  messageKinds,
  type Response,
} from '../primitives/native/protocol.ts';
import { nativeRequired } from '../primitives/view.ts';
import type { AttemptLimits, Backend, BackendCall } from '../store/backends/backend.ts';
import { type Defaulted, withDefaults } from '../store/backends/defaults.ts';
import { kvCalls } from '../store/backends/kv-backend.ts';
import { Core } from '../store/runtime/core.ts';
import type { DataContext, StoreCall, StoreCallContext } from './call.ts';
import type { Fields } from './fields.ts';

const coreOptions = { instance: 'console', timeoutMs: 10_000, sessionTtlMs: 10_000 };

/** Defines a call that gets a store client for as long as its request lasts. */
export function withStore(
  needs: StoreCall['needs'],
  run: (fields: Fields, core: Core, clock: Clock) => Promise<unknown>,
): StoreCall<DataContext> {
  return {
    needs,
    run: (fields, context) => context.withCore((core) => run(fields, core, context.clock)),
  };
}

type Caller = Omit<StoreCallContext, 'withCore'>;

/** Runs `run` with a store client that acts as the request's user. */
export async function asCaller(
  caller: Caller,
  run: (core: Core) => Promise<unknown>,
): Promise<unknown> {
  const core = new Core(new CallerBackend(caller), coreOptions);
  const close = (): void => core.client.closed.fire(undefined);
  caller.options.signal?.addEventListener('abort', close);
  try {
    return await run(core);
  } finally {
    await core.sessions.end({ timeoutMs: 1_000 }).catch((err: unknown) => {
      core.logger.debug({ err }, 'could not revoke a console session; it will expire');
    });
    close();
  }
}

class CallerBackend extends withDefaults<Defaulted>() implements Backend {
  readonly watch = outOfScope;
  readonly members = outOfScope;
  readonly flush = outOfScope;
  readonly #context: Caller;

  constructor(context: Caller) {
    const { clock, member } = context;
    super({ clock, random: member.random, logger: member.logger });
    this.#context = context;
  }

  async native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    const { kv } = this.#context;
    // A status request would permanently switch an unused store from etcd transactions to its own
    // (native) commands. Opening a page must not do that, so probe with an empty read first.
    if (request[0] === messageKinds.status) {
      const probe = encodeMessage(messageKinds.queries, '{"calls":[]}');
      const { header } = decodeMessage<Response>(
        await kv.storeRequest(probe, this.#asUser(limits)),
      );
      if (header.finalized === false) throw nativeRequired('native commands');
    }
    return kv.storeRequest(request, this.#asUser(limits));
  }

  readonly call: BackendCall = (name, input, limits) =>
    kvCalls(this.#context.kv)(name, input, this.#asUser(limits));

  #asUser(limits: AttemptLimits) {
    return { ...limits, caller: this.#context.options.caller };
  }
}

function outOfScope(): never {
  throw new AssertionError('a console request only reads and writes the store');
}
