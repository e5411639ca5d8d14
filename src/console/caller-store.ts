/**
 * Runs store operations for one console request. They take the same path as an application's calls,
 * as the logged-in user. So they obey the same permissions, and also work on a cluster that still
 * runs store operations as etcd transactions, before `quorate finalize`.
 */
import { AssertionError } from '../base/assert.ts';
import {
  decodeMessage,
  encodeMessage,
  messageKinds,
  type Response,
} from '../primitives/native/protocol.ts';
import { nativeRequired } from '../primitives/view.ts';
import type { AttemptLimits, Backend } from '../store/backends/backend.ts';
import { Core } from '../store/runtime/core.ts';
import type { DataContext, StoreCall, StoreCallContext } from './call.ts';
import type { Fields } from './fields.ts';

const coreOptions = { instance: 'console', timeoutMs: 10_000, sessionTtlMs: 10_000 };

/** Defines a call that gets a store client for as long as its request lasts. */
export function withStore(
  needs: StoreCall['needs'],
  run: (fields: Fields, core: Core) => Promise<unknown>,
): StoreCall<DataContext> {
  return { needs, run: (fields, context) => context.withCore((core) => run(fields, core)) };
}

type Caller = Omit<StoreCallContext, 'withCore'>;

/** Runs `run` with a store client that acts as the request's user. */
export async function asCaller(
  caller: Caller,
  run: (core: Core) => Promise<unknown>,
): Promise<unknown> {
  const core = new Core(callerBackend(caller), coreOptions);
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

function callerBackend({ kv, member, clock, options: { caller } }: Caller): Backend {
  const withCaller = (limits: AttemptLimits) => ({ ...limits, caller });
  return {
    clock,
    random: member.random,
    logger: member.logger,
    async native(request, limits) {
      // A status request would permanently switch an unused store from etcd transactions to its own
      // (native) commands. Opening a page must not do that, so probe with an empty read first.
      if (request[0] === messageKinds.status) {
        const probe = encodeMessage(messageKinds.queries, '{"calls":[]}');
        const { header } = decodeMessage<Response>(
          await kv.storeRequest(probe, withCaller(limits)),
        );
        if (header.finalized === false) throw nativeRequired('native commands');
      }
      return kv.storeRequest(request, withCaller(limits));
    },
    transact: (request, limits) => kv.txn(request, withCaller(limits)),
    range: (request, limits) => kv.range(request, withCaller(limits)),
    grantLease: (ttlSeconds, limits) => kv.leaseGrant({ id: 0n, ttlSeconds }, withCaller(limits)),
    keepLease: async (id, limits) => (await kv.leaseKeepAlive(id, withCaller(limits))).ttlSeconds,
    revokeLease: async (id, limits) => void (await kv.leaseRevoke(id, withCaller(limits))),
    watch: outOfScope,
    members: outOfScope,
    onEnd: outOfScope,
    close: outOfScope,
  };
}

function outOfScope(): never {
  throw new AssertionError('a console request only reads and writes the store');
}
