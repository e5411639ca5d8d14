/**
 * Client sessions for exactly-once commands: a retry returns the cached result instead of being
 * applied again (thesis §6.3).
 *
 * A client numbers its commands from 1. The table is replicated state: every replica updates and
 * evicts identically and includes it in snapshots. So it survives leader changes and works on any
 * member.
 *
 * The limits are the same on all replicas. A session retains its latest
 * {@link SessionLimits.answersPerSessionMax} results. When the table is full, the least recently
 * used session is evicted and only a hash of its client remains. A retry whose result was evicted
 * is rejected with `session-expired` and has no effect.
 *
 *     unknown client, sequence 1            a new session, unless its hash is remembered
 *     unknown client, any other sequence    expired
 *     sequence with an answer               that answer
 *     sequence at or below the floor        expired
 *     any other                             applied, and its answer kept
 *
 * Hashes are eventually evicted too. A client that must never be mistaken for a new one should make
 * its first command idempotent, so that all others have a sequence above 1.
 */
import { type ByteReader, ByteWriter } from '../../base/binary.ts';
import { crc32c } from '../../base/crc32c.ts';
import { xxhash32Of } from '../../base/xxhash32.ts';
import type { SessionMark } from './envelope.ts';

/** Not configurable: replicas with different limits would diverge. */
export interface SessionLimits {
  readonly sessionsMax: number;
  /** The total size of client ids and results, including overhead. */
  readonly bytesMax: number;
  readonly answersPerSessionMax: number;
  /** Larger results are not cached, so a retry gets `answer-not-kept`. */
  readonly answerBytesMax: number;
  /** The most hashes kept of clients whose session was evicted. */
  readonly forgottenMax: number;
}

export const sessionLimits: SessionLimits = {
  sessionsMax: 65_536,
  bytesMax: 8 * 2 ** 20,
  answersPerSessionMax: 256,
  answerBytesMax: 64 * 2 ** 10,
  forgottenMax: 131_072,
};

/** The result of looking up a command in the table. */
export type Known =
  | { readonly type: 'new' }
  | { readonly type: 'answered'; readonly answer: Uint8Array }
  | { readonly type: 'expired' };

interface Answer {
  readonly sequence: number;
  readonly bytes: Uint8Array;
}

/** Immutable, so that a snapshot does not have to copy it. */
interface Session {
  readonly client: string;
  /** The highest sequence whose result was evicted. */
  readonly floor: number;
  /** Cached results, oldest first. */
  readonly answers: readonly Answer[];
  readonly bytes: number;
}

/** The overhead charged for each session and result, in addition to its data. */
const SESSION_OVERHEAD_BYTES = 64;
const ANSWER_OVERHEAD_BYTES = 32;

const isNew: Known = { type: 'new' };
const isExpired: Known = { type: 'expired' };

export class Sessions {
  readonly #limits: SessionLimits;
  /** Least recently used first, in log order. */
  #sessions = new Map<string, Session>();
  #bytes = 0;
  /** Hashes of evicted clients, oldest first. */
  #forgotten = new Set<number>();

  constructor(limits: SessionLimits = sessionLimits) {
    this.#limits = limits;
  }

  get size(): number {
    return this.#sessions.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Looks up a command and marks its session as recently used. */
  lookUp({ client, sequence }: SessionMark): Known {
    const session = this.#sessions.get(client);
    if (session === undefined) {
      return sequence === 1 && !this.#forgotten.has(hashOf(client)) ? isNew : isExpired;
    }
    this.#sessions.delete(client);
    this.#sessions.set(client, session);
    // Search backwards, because a retry is usually for a recent command.
    for (let i = session.answers.length - 1; i >= 0; i--) {
      const answer = session.answers[i]!;
      if (answer.sequence === sequence) return { type: 'answered', answer: answer.bytes };
    }
    return sequence <= session.floor ? isExpired : isNew;
  }

  /** Caches the result of a newly applied command. */
  keep({ client, sequence }: SessionMark, answer: Uint8Array): void {
    const known = this.#sessions.get(client);
    let { floor, answers, bytes } = known ?? emptySession(client);
    this.#bytes -= known?.bytes ?? 0;
    answers = [...answers, { sequence, bytes: answer }];
    bytes += answerBytes(answer);
    while (answers.length > this.#limits.answersPerSessionMax) {
      const dropped = answers[0]!;
      floor = Math.max(floor, dropped.sequence);
      bytes -= answerBytes(dropped.bytes);
      answers = answers.slice(1);
    }
    this.#sessions.delete(client);
    this.#sessions.set(client, { client, floor, answers, bytes });
    this.#bytes += bytes;
    this.#evict(client);
  }

  #evict(except: string): void {
    const { sessionsMax, bytesMax, forgottenMax } = this.#limits;
    for (const { client, bytes } of this.#sessions.values()) {
      if (this.#sessions.size <= sessionsMax && this.#bytes <= bytesMax) break;
      if (client === except) break;
      this.#sessions.delete(client);
      this.#bytes -= bytes;
      this.#forgotten.add(hashOf(client));
    }
    for (const hash of this.#forgotten) {
      if (this.#forgotten.size <= forgottenMax) break;
      this.#forgotten.delete(hash);
    }
  }

  /** Encodes a point-in-time copy of the table, which later changes do not affect. */
  encode(): Iterator<Uint8Array, void> {
    return parts([...this.#sessions.values()], [...this.#forgotten]);
  }

  /** Replaces the table with an encoded one. @throws QuorateError `malformed-message` */
  decode(reader: ByteReader): void {
    const sessions = new Map<string, Session>();
    let total = 0;
    const decoder = new TextDecoder();
    for (let left = reader.count(3); left > 0; left--) {
      const client = decoder.decode(reader.bytes());
      const floor = reader.number();
      let { bytes } = emptySession(client);
      const answers = reader.list(2, () => {
        const answer = { sequence: reader.number(), bytes: reader.bytes().slice() };
        bytes += answerBytes(answer.bytes);
        return answer;
      });
      sessions.set(client, { client, floor, answers, bytes });
      total += bytes;
    }
    const forgotten = new Set<number>();
    for (let left = reader.count(1); left > 0; left--) forgotten.add(reader.number());
    this.#sessions = sessions;
    this.#forgotten = forgotten;
    this.#bytes = total;
  }

  clear(): void {
    this.#sessions = new Map();
    this.#forgotten = new Set();
    this.#bytes = 0;
  }
}

const CHUNK_BYTES = 64 * 2 ** 10;

function* parts(
  sessions: readonly Session[],
  forgotten: readonly number[],
): Generator<Uint8Array, void> {
  let writer = new ByteWriter(CHUNK_BYTES * 2).number(sessions.length);
  let written = 0;
  for (const { client, floor, answers } of sessions) {
    writer.bytes(new TextEncoder().encode(client)).number(floor).number(answers.length);
    for (const { sequence, bytes } of answers) writer.number(sequence).bytes(bytes);
    written += client.length + answers.length * 8;
    for (const { bytes } of answers) written += bytes.length;
    if (written < CHUNK_BYTES) continue;
    yield writer.finish();
    writer = new ByteWriter(CHUNK_BYTES * 2);
    written = 0;
  }
  writer.number(forgotten.length);
  for (const hash of forgotten) writer.number(hash);
  yield writer.finish();
}

function emptySession(client: string): Session {
  const bytes = SESSION_OVERHEAD_BYTES + 2 * client.length;
  return { client, floor: 0, answers: [], bytes };
}

function answerBytes(answer: Uint8Array): number {
  return ANSWER_OVERHEAD_BYTES + answer.length;
}

/** A 53-bit hash. Among 100,000 clients, the chance of a collision is below 1 in 10,000. */
function hashOf(client: string): number {
  const bytes = new TextEncoder().encode(client);
  return (crc32c(bytes) % 2 ** 21) * 2 ** 32 + xxhash32Of(bytes);
}
