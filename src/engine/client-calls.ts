/**
 * RPCs for non-members: propose, query and call the leader of a named group. Apart from joining,
 * they may send nothing else, such as Raft messages or snapshot chunks. The receiving member
 * forwards to the leader as it does for local callers.
 *
 *     propose: group · ms left · [client · sequence] · command
 *     query: group · ms left · linearizable or local · question
 *     leader: group · ms left · payload
 *
 * A state machine's rejection is returned as an outcome; earlier failures are call errors.
 */
import { ByteReader, ByteWriter } from '../base/binary.ts';
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import { callKinds } from './call-kinds.ts';
import type { SystemMachine } from './cluster/system-machine.ts';
import type { Context } from './context.ts';
import type { SessionMark } from './group/envelope.ts';
import type { Machine, Outcome } from './group/machine.ts';
import { encodeFor } from './group/outcome-codec.ts';
import type { GroupRequest } from './group/request.ts';
import type { GroupId, Ticket } from './ids.ts';
import type { CallResult } from './peers/calls.ts';
import type { GroupRequests } from './requests.ts';

/** A request from a remote client. */
export interface ClientCall {
  readonly group: string;
  /** How long to wait for the result; at most {@link clientWaitMsMax}. */
  readonly timeoutMs: number;
  /** The command, query or payload. */
  readonly bytes: Uint8Array;
  /** The client id and sequence that deduplicate a proposal. Absent for other calls. */
  readonly session?: SessionMark | undefined;
  /** For queries only: reads the receiving member's local state, which may be stale. */
  readonly local?: boolean;
}

export type ClientCallType = 'propose' | 'query' | 'leader' | 'backup' | 'operator';

/** The longest that a member waits on a client's behalf. */
export const clientWaitMsMax = 60_000;

/** Wire identifiers of the client call types. */
export const clientKinds: Readonly<Record<ClientCallType, number>> = {
  propose: callKinds.clientPropose,
  query: callKinds.clientQuery,
  leader: callKinds.clientLeader,
  backup: callKinds.clientBackup,
  operator: callKinds.clientOperator,
};

const NAME_BYTES_MAX = 4096;

export function encodeClientCall(type: ClientCallType, call: ClientCall): Uint8Array {
  const { group, timeoutMs, bytes, session, local = false } = call;
  // These calls belong to no group and handle their own timeouts, so they need no header.
  if (type === 'backup' || type === 'operator') return bytes;
  const writer = new ByteWriter(bytes.length + 64).bytes(new TextEncoder().encode(group));
  writer.number(Math.max(0, Math.min(Math.ceil(timeoutMs), clientWaitMsMax)));
  if (type === 'query') writer.flag(local);
  if (type === 'propose') {
    writer.flag(session !== undefined);
    if (session !== undefined) {
      writer.bytes(new TextEncoder().encode(session.client)).number(session.sequence);
    }
  }
  return writer.raw(bytes).finish();
}

/** @throws QuorateError `malformed-message` */
function decodeClientCall(type: ClientCallType, payload: Uint8Array): ClientCall {
  const reader = new ByteReader(payload);
  const group = text(reader);
  const timeoutMs = Math.min(reader.number(), clientWaitMsMax);
  const local = type === 'query' && reader.flag();
  const inSession = type === 'propose' && reader.flag();
  const session = inSession ? decodeSession(reader) : undefined;
  return { group, timeoutMs, local, session, bytes: reader.raw(reader.remaining).slice() };
}

function decodeSession(reader: ByteReader): SessionMark {
  const client = text(reader);
  const sequence = reader.number();
  if (client !== '' && sequence > 0) return { client, sequence };
  throw new QuorateError(
    'malformed-message',
    "the request's session has no client id or sequence number",
  );
}

function text(reader: ByteReader): string {
  const bytes = reader.bytes();
  if (bytes.length <= NAME_BYTES_MAX) return new TextDecoder().decode(bytes);
  throw new QuorateError(
    'malformed-message',
    `the name in a client request is too long (${bytes.length} bytes)`,
  );
}

type RespondToCall = (result: CallResult) => void;

export class ClientCalls {
  readonly #context: Context;
  readonly #system: SystemMachine;
  readonly #requests: GroupRequests;

  constructor(
    context: Context,
    parts: { readonly system: SystemMachine; readonly requests: GroupRequests },
  ) {
    this.#context = context;
    this.#system = parts.system;
    this.#requests = parts.requests;
  }

  /**
   * Handles a client call. Returns false for any other kind of call.
   * @throws QuorateError `malformed-message`, `unknown-group`, `unknown-command`
   */
  take(kind: number, payload: Uint8Array, answer: RespondToCall): boolean {
    const type = types.get(kind);
    if (type === undefined) return false;
    const call = decodeClientCall(type, payload);
    const group = this.#system.groupNamed(call.group)?.id;
    const replica = group === undefined ? undefined : this.#context.replicas.get(group);
    if (group === undefined || replica === undefined || replica.isPassive) {
      throw new QuorateError('unknown-group', `group ${call.group} is not open on this member`);
    }
    const { machine } = replica;
    const respond = (outcome: Outcome): void => {
      const isKept = !outcome.ok && keptRefusals.has((outcome.error as QuorateError).code);
      answer(isKept ? encoded(machine, outcome) : toCallResult(machine, outcome));
    };
    const refusal = type === 'propose' ? machine.refusal?.(call.bytes) : undefined;
    if (refusal !== undefined) respond({ ok: false, error: refusal });
    else if (type === 'propose') this.#propose(group, call, respond);
    else if (type === 'query') this.#query(group, machine, { call, answer });
    else this.#callLeader(group, call, answer);
    return true;
  }

  #propose(
    group: GroupId,
    { session, bytes, timeoutMs }: ClientCall,
    done: (outcome: Outcome) => void,
  ): void {
    const { wallMs: timeMs, nowMs } = this.#context;
    const deadlineMs = nowMs + timeoutMs;
    const fields = { group, command: bytes, timeMs, requiredTerm: 0, session, deadlineMs };
    this.#request((ticket) => ({ type: 'propose', ticket, ...fields }), done);
  }

  #query(
    group: GroupId,
    machine: Machine,
    { call, answer }: { readonly call: ClientCall; readonly answer: RespondToCall },
  ): void {
    if (machine.query === undefined) {
      throw new QuorateError(
        'unknown-command',
        'the state machine does not support client queries',
      );
    }
    const runQuery = (): void => answer(toCallResult(machine, machine.query!(call.bytes)));
    const deadlineMs = this.#context.nowMs + call.timeoutMs;
    this.#request(
      (ticket) =>
        call.local === true
          ? { type: 'await-applied', ticket, group, deadlineMs, index: 0 }
          : { type: 'read', ticket, group, deadlineMs },
      (outcome) => {
        if (outcome.ok) runQuery();
        else answer(toCallResult(machine, outcome));
      },
    );
  }

  #callLeader(
    group: GroupId,
    { bytes: payload, timeoutMs }: ClientCall,
    answer: RespondToCall,
  ): void {
    const deadlineMs = this.#context.nowMs + timeoutMs;
    this.#request(
      (ticket) => ({ type: 'call-leader', ticket, group, payload, deadlineMs }),
      (outcome) => answer(outcome.ok ? (outcome as CallResult) : failed(outcome.error)),
    );
  }

  /** Submits a request as if it came from the local application. */
  #request(make: (ticket: Ticket) => GroupRequest, done: (outcome: Outcome) => void): void {
    this.#requests.take(make(this.#context.ownTicket(done)));
  }
}

const types: ReadonlyMap<number, ClientCallType> = new Map(
  (['propose', 'query', 'leader'] as const).map((type) => [clientKinds[type], type]),
);

/** Errors raised by the engine, not the machine. They are returned as call errors. */
const ofTheEngine: ReadonlySet<ErrorCode> = new Set([
  'session-expired',
  'answer-not-kept',
  'entry-too-large',
  'replica-diverged',
]);

/**
 * Rejections of a command that was sent too early. The session caches them, so they are returned as
 * outcomes: retrying with the same sequence would get the same error forever.
 */
const keptRefusals: ReadonlySet<ErrorCode> = new Set(['version-not-active']);

function toCallResult(machine: Machine, outcome: Outcome): CallResult {
  if (!outcome.ok && outcome.error instanceof QuorateError) {
    const { error } = outcome;
    if (error.retryable || ofTheEngine.has(error.code)) return { ok: false, error };
  }
  return encoded(machine, outcome);
}

function encoded(machine: Machine, outcome: Outcome): CallResult {
  try {
    return { ok: true, value: encodeFor(machine, outcome) };
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    return { ok: false, error };
  }
}

function failed(error: Error): CallResult {
  const coded = error instanceof QuorateError;
  return { ok: false, error: coded ? error : new QuorateError('peer-failed', error.message) };
}
