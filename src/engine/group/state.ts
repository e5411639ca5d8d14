/**
 * The engine's replicated state for a group: time, sessions and active features. It is stored with
 * the machine's state, in snapshots or in the machine's store.
 */
import { ByteReader, ByteWriter } from '../../base/binary.ts';
import { QuorateError } from '../../base/errors.ts';
import { type Features, noFeatures } from '../../base/features.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import type { ConfigurationState, MemberId } from '../../raft/configuration.ts';
import type { GroupId } from '../ids.ts';
import type { Envelope, SessionMark } from './envelope.ts';
import { readFeatures, writeFeatures } from './feature-names.ts';
import type { CommandContext, Machine, Outcome, Position } from './machine.ts';
import { decodeFor, encodeFor } from './outcome-codec.ts';
import { Sessions, sessionLimits } from './sessions.ts';

/** Format versions of the encoded state. The second is written only once a feature is active. */
const withoutFeatures = 1;
const withFeatures = 2;

export class GroupState {
  readonly sessions = new Sessions();
  /** The latest time that any command has carried. Invariant: it never decreases. */
  timeMs = 0;
  /** The features active for subsequent commands. Invariant: none is ever removed. */
  features: Features = noFeatures;

  /**
   * Lets the machine prepare a command that will be applied. Returns whether it needs more time.
   */
  prepare(machine: Machine, { guards, body }: Envelope, position: Position): boolean {
    if (machine.workAhead === undefined) return false;
    const { requiredTerm, session } = guards;
    if (requiredTerm !== 0 && requiredTerm !== position.term) return false;
    if (session !== undefined && this.sessions.lookUp(session).type !== 'new') return false;
    return machine.workAhead(body, position);
  }

  /** Checks a command's guards, then applies it to the machine. */
  apply(machine: Machine, envelope: Envelope, index: number, term: number): Outcome {
    const { timeMs, guards, body } = envelope;
    if (timeMs > this.timeMs) this.timeMs = timeMs;
    const { features } = this;
    const { requiredTerm, session } = guards;
    const hasSession = session !== undefined;
    const context: CommandContext = { index, term, timeMs: this.timeMs, features, hasSession };
    if (requiredTerm !== 0 && requiredTerm !== term) {
      const text = `term ${requiredTerm} is required, but the entry is of ${term}`;
      const details = { requiredTerm, term };
      return { ok: false, error: new QuorateError('stale-term', text, { details }) };
    }
    if (session === undefined) return machine.apply(body, context);
    return this.#applyOnce(machine, body, context, session);
  }

  #applyOnce(
    machine: Machine,
    body: Uint8Array,
    context: CommandContext,
    session: SessionMark,
  ): Outcome {
    const known = this.sessions.lookUp(session);
    if (known.type === 'expired') return expired;
    if (known.type === 'new') {
      const outcome = machine.apply(body, context);
      const answer = keptAnswer(machine, outcome);
      this.sessions.keep(session, machine.answerToKeep?.(body, answer, context) ?? answer);
      return outcome;
    }
    const repeated = machine.repeat?.(body, known.answer) ?? decodeFor(machine, known.answer);
    if (typeof repeated !== 'string') return repeated;
    // An idempotency key is a session of one call, and each command has its own keys.
    const own = { client: `${session.client}\0${repeated}`, sequence: 1 };
    return this.#applyOnce(machine, body, context, own);
  }

  /** Encodes a point-in-time copy of the state, in chunks that can be read later. */
  encode(): Iterator<Uint8Array, void> {
    const hasFeatures = this.features.size > 0;
    const head = new ByteWriter(64).number(hasFeatures ? withFeatures : withoutFeatures);
    head.number(this.timeMs);
    if (hasFeatures) writeFeatures(head, this.features);
    return parts(head.finish(), this.sessions.encode());
  }

  /** @throws QuorateError `malformed-message`, `format-too-new`, `version-mismatch` */
  decode(bytes: Uint8Array): void {
    const reader = new ByteReader(bytes);
    const found = reader.number();
    if (found > withFeatures) {
      const text = `the session table has format version ${found}, but this release supports only up to ${withFeatures}`;
      throw new QuorateError('format-too-new', text);
    }
    const timeMs = reader.number();
    const features = found === withFeatures ? readFeatures(reader) : noFeatures;
    this.sessions.decode(reader);
    reader.end();
    this.timeMs = timeMs;
    this.features = features;
  }

  /** Resets to a new group's state. */
  clear(): void {
    this.timeMs = 0;
    this.features = noFeatures;
    this.sessions.clear();
  }
}

function* parts(
  head: Uint8Array,
  sessions: Iterator<Uint8Array, void>,
): Generator<Uint8Array, void> {
  yield head;
  for (let next = sessions.next(); next.done !== true; next = sessions.next()) yield next.value;
}

/**
 * Encodes the engine state of a {@link KeptMark}: the same as in a snapshot's header and engine
 * frames.
 */
export function encodeKeptState(
  group: GroupId,
  configuration: ConfigurationState,
  state: GroupState,
): Uint8Array {
  const head = new ByteWriter().number(group).flag(configuration.autoLeave);
  for (const members of memberLists(configuration)) {
    head.number(members.length);
    for (const member of members) head.number(member);
  }
  const all = [head.finish()];
  const encoded = state.encode();
  for (let next = encoded.next(); next.done !== true; next = encoded.next()) all.push(next.value);
  return joinBytes(all);
}

/** The id of the group that this state belongs to. @throws QuorateError `malformed-message` */
export function keptGroup(bytes: Uint8Array): GroupId {
  return new ByteReader(bytes).number();
}

/**
 * Fills `state` and returns the configuration.
 * @throws QuorateError `malformed-message`, `format-too-new`; `group-deleted` if the store belongs
 *   to an earlier group with the same name
 */
export function decodeKeptState(
  group: GroupId,
  bytes: Uint8Array,
  state: GroupState,
): ConfigurationState {
  const reader = new ByteReader(bytes);
  if (reader.number() !== group) {
    throw new QuorateError('group-deleted', 'the store holds the state of a deleted group');
  }
  const autoLeave = reader.flag();
  const list = (): number[] => reader.list(1, () => reader.number());
  const [voters, votersOutgoing, learners, learnersNext] = [list(), list(), list(), list()];
  state.decode(reader.raw(reader.remaining));
  return { voters, votersOutgoing, learners, learnersNext, autoLeave };
}

function memberLists(state: ConfigurationState): readonly (readonly MemberId[])[] {
  return [state.voters, state.votersOutgoing, state.learners, state.learnersNext];
}

const expired: Outcome = {
  ok: false,
  error: new QuorateError(
    'session-expired',
    "the session expired, so the command's original outcome is unknown; this attempt was not applied",
    { maybeApplied: true },
  ),
};

/** Encodes a result for the cache. If it cannot be cached, a retry still learns it was applied. */
function keptAnswer(machine: Machine, outcome: Outcome): Uint8Array {
  try {
    const answer = encodeFor(machine, outcome);
    if (answer.length <= sessionLimits.answerBytesMax) return answer;
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
  }
  return encodeFor(machine, notKept);
}

const notKept: Outcome = {
  ok: false,
  error: new QuorateError(
    'answer-not-kept',
    'the command took effect before, but its answer was too large to be kept, or has no form',
    { maybeApplied: true },
  ),
};
