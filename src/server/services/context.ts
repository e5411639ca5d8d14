/** Context shared by the gRPC handlers: the key-value service and the caller's credentials. */
import type { CancelSignal } from '../../base/cancel-signal.ts';
import { QuorateError } from '../../base/errors.ts';
import type { ServerCall } from '../../grpc/server-call.ts';
import type { Caller, CallOptions, Credentials, Kv, ReadOptions } from '../../kv/api.ts';
import type { Clock } from '../../ports/clock.ts';

/** Dependencies of the service handlers. */
export interface ServiceHost {
  readonly kv: Kv;
  readonly clock: Clock;
  /**
   * The maximum request size. Also determines where watch responses are fragmented, if requested.
   */
  readonly requestBytesMax: number;
  /** Whether a client without a token is authenticated by its certificate's common name. */
  readonly certificateNamesUser: boolean;
}

/** Extracts the caller's credentials. */
export function credentialsOf(
  { certificateNamesUser }: Pick<ServiceHost, 'certificateNamesUser'>,
  call: ServerCall,
): Credentials {
  const { metadata } = call;
  // The certificate of a JSON gateway in front of this server says nothing about its clients.
  const isDirect = metadata['grpcgateway-accept'] === undefined;
  const certificate = certificateNamesUser && isDirect ? call.certificate : null;
  if (
    certificate === null &&
    metadata.token === undefined &&
    metadata.authorization === undefined
  ) {
    return nothing;
  }
  const given = metadata.token ?? metadata.authorization;
  const token = typeof given === 'string' ? given.replace(/^Bearer /, '') : undefined;
  const name = certificate?.commonName;
  return {
    ...(token === undefined || token === '' ? {} : { token }),
    ...(name === undefined || name === '' ? {} : { certificateName: name }),
  };
}

const nothing: Credentials = {};

/** Whether the call asks to fail if there is no leader. */
export function requiresLeader({ metadata }: ServerCall): boolean {
  return metadata.hasleader === 'true';
}

/**
 * Rejects the call on a learner, whose state may be stale.
 * @throws `learner-unsupported`
 */
export function refuseOnLearner({ isLearner }: Kv): void {
  if (isLearner) throw new QuorateError('learner-unsupported', 'this member is a learner');
}

/**
 * Rejects a call that requires a leader if there is none, so the client tries another member.
 * @throws `no-leader`
 */
export function refuseWithoutLeader(kv: Kv, call: ServerCall): void {
  if (requiresLeader(call) && kv.leaderId === 0n) {
    throw new QuorateError('no-leader', 'the call requires a leader, and there is none');
  }
}

/**
 * Builds the options for a key-value call, synchronously unless credentials must be verified.
 * Throws `learner-unsupported` for calls that learners do not serve, `no-leader` or
 * `invalid-auth-token`.
 */
export function optionsOf(
  host: Pick<ServiceHost, 'kv' | 'certificateNamesUser'>,
  call: ServerCall,
  learners: 'serve' | 'refuse' = 'refuse',
): CallOptions | Promise<CallOptions> {
  const { kv } = host;
  if (learners === 'refuse') refuseOnLearner(kv);
  refuseWithoutLeader(kv, call);
  const credentials = credentialsOf(host, call);
  const caller = kv.identify(credentials);
  return caller instanceof Promise
    ? caller.then((known) => new CallContext(known, credentials, call))
    : new CallContext(caller, credentials, call);
}

/** Creates the call's signal lazily. */
class CallContext implements CallOptions {
  readonly caller: Caller | undefined;
  readonly credentials: Credentials;
  readonly #call: ServerCall;

  constructor(caller: Caller | undefined, credentials: Credentials, call: ServerCall) {
    this.caller = caller;
    this.credentials = credentials;
    this.#call = call;
  }

  get signal(): CancelSignal {
    return this.#call.signal;
  }
}

/** Extends call options for a read. */
export function reading(options: CallOptions, serializable: boolean): ReadOptions {
  return new Reading(options, serializable);
}

class Reading implements ReadOptions {
  /** A field, because a copy of the options would lose a getter. */
  readonly caller: Caller | undefined;
  readonly serializable: boolean;
  readonly #options: CallOptions;

  constructor(options: CallOptions, serializable: boolean) {
    this.caller = options.caller;
    this.#options = options;
    this.serializable = serializable;
  }

  get signal(): CancelSignal | undefined {
    return this.#options.signal;
  }
}
