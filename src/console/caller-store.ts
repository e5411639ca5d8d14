/**
 * Runs store operations for one console request. They take the same path as an application's calls,
 * under the viewer's identity, so they obey the same permissions and work before `finalize`.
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
import type { StoreCall, StoreCallContext } from './call.ts';
import type { Fields } from './fields.ts';

const coreOptions = { instance: 'console', timeoutMs: 10_000, sessionTtlMs: 10_000 };

/** Defines a call that gets a store client for as long as its request lasts. */
export function withStore(
  needs: StoreCall['needs'],
  run: (fields: Fields, core: Core) => Promise<unknown>,
): StoreCall {
  return {
    needs,
    async run(fields, context) {
      const core = new Core(callerBackend(context), coreOptions);
      const close = (): void => core.client.closed.fire(undefined);
      context.options.signal?.addEventListener('abort', close);
      try {
        return await run(fields, core);
      } finally {
        await core.sessions.end({ timeoutMs: 1_000 }).catch((err: unknown) => {
          core.logger.debug({ err }, 'could not revoke a console session; it will expire');
        });
        close();
      }
    },
  };
}

function callerBackend({ kv, member, clock, options: { caller } }: StoreCallContext): Backend {
  const asCaller = (limits: AttemptLimits) => ({ ...limits, caller });
  return {
    clock,
    random: member.random,
    logger: member.logger,
    async native(request, limits) {
      // A status request finalizes an unused store, and opening a page must not do that.
      if (request[0] === messageKinds.status) {
        const probe = encodeMessage(messageKinds.queries, '{"calls":[]}');
        const { header } = decodeMessage<Response>(await kv.storeRequest(probe, asCaller(limits)));
        if (header.finalized === false) throw nativeRequired('native commands');
      }
      return kv.storeRequest(request, asCaller(limits));
    },
    transact: (request, limits) => kv.txn(request, asCaller(limits)),
    range: (request, limits) => kv.range(request, asCaller(limits)),
    grantLease: (ttlSeconds, limits) => kv.leaseGrant({ id: 0n, ttlSeconds }, asCaller(limits)),
    keepLease: async (id, limits) => (await kv.leaseKeepAlive(id, asCaller(limits))).ttlSeconds,
    revokeLease: async (id, limits) => void (await kv.leaseRevoke(id, asCaller(limits))),
    watch: outOfScope,
    members: outOfScope,
    onEnd: outOfScope,
    close: outOfScope,
  };
}

function outOfScope(): never {
  throw new AssertionError('a console request only reads and writes the store');
}
