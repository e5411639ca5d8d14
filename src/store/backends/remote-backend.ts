/** The backend of a store whose keys are in embedded members elsewhere, reached through their listeners. */

import {
  create,
  type DescMessage,
  fromBinary,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import { type ErrorCode, QuorateError } from '../../base/errors.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { Client } from '../../client/client.ts';
import * as pb from '../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import {
  type ClusterQuestion,
  type ClusterStatus,
  operatorQuestions,
} from '../../member/cluster/operator-calls.ts';
import type { RangeRequest, RangeResponse, TxnRequest, TxnResponse } from '../../mvcc/request.ts';
import type { Clock } from '../../ports/clock.ts';
import type { Logger } from '../../ports/logger.ts';
import type { Random } from '../../ports/random.ts';
import { nativeRequired } from '../../primitives/view.ts';
import { hasCode } from '../runtime/failures.ts';
import type {
  AttemptLimits,
  Backend,
  BackendWatch,
  Lease,
  StoreMember,
  WatchedRange,
  WatchReceiver,
} from './backend.ts';
import { eventAnswer, rangeAnswer, rangeMessage, txnAnswer, txnMessage } from './etcd-messages.ts';
import { storeQuestions } from './store-calls.ts';

/** What it stands on. The client is closed with the backend. */
export interface RemoteBackendInit {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly client: Client;
}

export class RemoteBackend implements Backend {
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The client ends an attempt after two seconds. */
  readonly pollMs = 1_000;
  readonly #client: Client;

  constructor({ clock, random, logger, client }: RemoteBackendInit) {
    this.clock = clock;
    this.random = random;
    this.logger = logger;
    this.#client = client;
  }

  /** Asks a member about the cluster itself, or has it changed. */
  async cluster(question: ClusterQuestion, options: AskOptions = {}): Promise<ClusterStatus> {
    const payload = joinBytes([Uint8Array.of(operatorQuestions.cluster), encodeJson(question)]);
    const answer = await this.#ask(payload, options);
    return JSON.parse(new TextDecoder().decode(answer)) as ClusterStatus;
  }

  async native(request: Uint8Array, limits: AttemptLimits): Promise<Uint8Array> {
    const head = Uint8Array.of(operatorQuestions.application, storeQuestions.native);
    try {
      return await this.#ask(joinBytes([head, request]), limits).catch(rethrowLost);
    } catch (error) {
      // Members of release 0.2 do not know this request.
      throw hasCode(error, 'malformed-message') ? nativeRequired('native commands') : error;
    }
  }

  async transact(request: TxnRequest, limits: AttemptLimits): Promise<TxnResponse> {
    const asked = toBinary(pb.TxnRequestSchema, txnMessage(request));
    const answer = await this.#answer('transact', asked, { limits, schema: pb.TxnResponseSchema });
    return txnAnswer(answer, Number(answer.header?.revision));
  }

  async range(request: RangeRequest, limits: AttemptLimits): Promise<RangeResponse> {
    const asked = toBinary(pb.RangeRequestSchema, rangeMessage(request));
    const answer = await this.#answer('range', asked, { limits, schema: pb.RangeResponseSchema });
    return rangeAnswer(answer, Number(answer.header?.revision));
  }

  watch(range: WatchedRange, receiver: WatchReceiver): BackendWatch {
    const stopping = new AbortController();
    let wake = (): void => {};
    const run = async (): Promise<void> => {
      let { startRevision } = range;
      while (!stopping.signal.aborted) {
        const { events, revision } = await this.#changes({ ...range, startRevision }, stopping);
        if (stopping.signal.aborted) return;
        startRevision = revision + 1;
        if (receiver.told(events, revision)) continue;
        await new Promise<void>((resolve) => {
          wake = resolve;
        });
      }
    };
    run().catch((error: unknown) => {
      if (stopping.signal.aborted) return;
      receiver.ended(
        error instanceof QuorateError ? error : new QuorateError('watch-canceled', String(error)),
      );
    });
    return {
      resume: () => wake(),
      close: () => {
        stopping.abort();
        wake();
      },
    };
  }

  async grantLease(ttlSeconds: number, limits: AttemptLimits): Promise<Lease> {
    const request = create(pb.LeaseGrantRequestSchema, { TTL: BigInt(ttlSeconds) });
    const asked = toBinary(pb.LeaseGrantRequestSchema, request);
    const schema = pb.LeaseGrantResponseSchema;
    const { ID, TTL } = await this.#answer('grantLease', asked, { limits, schema });
    return { id: ID, ttlSeconds: Number(TTL) };
  }

  async keepLease(id: bigint, limits: AttemptLimits): Promise<number> {
    const request = create(pb.LeaseKeepAliveRequestSchema, { ID: id });
    const asked = toBinary(pb.LeaseKeepAliveRequestSchema, request);
    const schema = pb.LeaseGrantResponseSchema;
    return Number((await this.#answer('keepLease', asked, { limits, schema })).TTL);
  }

  async revokeLease(id: bigint, limits: AttemptLimits): Promise<void> {
    const request = create(pb.LeaseRevokeRequestSchema, { ID: id });
    const asked = toBinary(pb.LeaseRevokeRequestSchema, request);
    const schema = pb.LeaseRevokeResponseSchema;
    await this.#answer('revokeLease', asked, { limits, schema });
  }

  async members(limits: AttemptLimits): Promise<readonly StoreMember[]> {
    const { members } = await this.cluster({ type: 'status' }, limits).catch(rethrowLost);
    return members.map(({ id, name, reachable, leader, role }) => ({
      id: id.toString(16),
      name,
      reachable,
      leader,
      voter: role === 'voter',
    }));
  }

  async *backup(): AsyncIterable<Uint8Array> {
    yield* await this.#client.backup();
  }

  onEnd(): () => void {
    return () => {};
  }

  close(): Promise<void> {
    return this.#client.close();
  }

  async #changes({ key, rangeEnd, startRevision }: WatchedRange, { signal }: AbortController) {
    const facts = { key, rangeEnd, startRevision: BigInt(startRevision) };
    const request = create(pb.WatchCreateRequestSchema, facts);
    const asked = toBinary(pb.WatchCreateRequestSchema, request);
    const limits = { signal, timeoutMs: changesMsMax };
    const schema = pb.WatchResponseSchema;
    const { header, events } = await this.#answer('changes', asked, { limits, schema });
    return { events: events.map(eventAnswer), revision: Number(header?.revision) };
  }

  async #answer<Schema extends DescMessage>(
    what: keyof typeof storeQuestions,
    asked: Uint8Array,
    { limits, schema }: { readonly limits: AttemptLimits; readonly schema: Schema },
  ): Promise<MessageShape<Schema>> {
    const head = Uint8Array.of(operatorQuestions.application, storeQuestions[what]);
    return fromBinary(schema, await this.#ask(joinBytes([head, asked]), limits).catch(rethrowLost));
  }

  #ask(bytes: Uint8Array, options: AskOptions): Promise<Uint8Array> {
    const { requests } = this.#client;
    return requests.run(options, (request) => request.ask('operator', { group: '', bytes }));
  }
}

type AskOptions = Partial<AttemptLimits>;

/** Each is answered within a second or so. */
const changesMsMax = 10_000;

const memberLost = new Set<ErrorCode>([
  'closing',
  'member-failed',
  'removed',
  'link-damaged',
  'send-buffer-full',
  'outcome-unknown',
]);

/**
 * The client tries other members itself unless the request may have been applied. The store can retry
 * those too. If the client itself has closed, that retry fails with `closing`.
 */
function rethrowLost(error: unknown): never {
  if (!(error instanceof QuorateError) || !error.maybeApplied || !memberLost.has(error.code))
    throw error;
  throw new QuorateError(
    'connection-lost',
    `the member did not finish the request: ${error.message}`,
    { maybeApplied: true, cause: error },
  );
}
