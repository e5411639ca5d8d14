/**
 * Tests exactly-once semantics (Raft thesis §6.3). It tracks session changes that have no response
 * yet, because the client's process crashed or the outcome is unknown. Clients on any member retry
 * them at random, however late and possibly concurrently. Every retry must get the same response,
 * and at the end each member's state must show that the change took effect only once.
 */
import type { SessionMark } from '../../engine/group/envelope.ts';
import type { Operation } from '../checkers/history.ts';
import type { Register, RegisterInput } from './registers.ts';

/** The maximum number of changes to retry. The oldest are dropped first. */
const pendingMax = 30;

/** A register change made within a client session. */
export interface SessionChange {
  readonly id: string;
  readonly session: SessionMark;
  readonly input: RegisterInput;
  readonly operation: Operation<RegisterInput, Register>;
  /** The number of attempts that are not known to have failed without effect. */
  attempts: number;
}

/** All changes of a run's sessions. */
export class SessionChanges {
  readonly #sequences = new Map<number, number>();
  readonly #pending = new Set<SessionChange>();
  readonly #responses = new Map<string, Register>();
  /** The violations found so far. */
  readonly wrong: string[] = [];
  /** The number of retries, and of repeated responses. */
  repeated = 0;
  answeredAgain = 0;

  /** The number of acknowledged changes. */
  get answered(): number {
    return this.#responses.size;
  }

  /** Starts the next change of a client's session. */
  begin(client: number, operation: Operation<RegisterInput, Register>): SessionChange {
    const sequence = (this.#sequences.get(client) ?? 0) + 1;
    this.#sequences.set(client, sequence);
    const session = { client: `client ${client}`, sequence };
    const id = `${client}/${sequence}`;
    const change = { id, session, input: operation.input, operation, attempts: 0 };
    this.#pending.add(change);
    for (const oldest of this.#pending) {
      if (this.#pending.size <= pendingMax) break;
      this.#pending.delete(oldest);
    }
    return change;
  }

  /** The client's pending change, which it retries before starting another. */
  openOf(client: number): SessionChange | undefined {
    for (const change of this.#pending) if (change.operation.client === client) return change;
    return undefined;
  }

  /** A random pending change of any client. */
  anyOpen(below: (limit: number) => number): SessionChange | undefined {
    if (this.#pending.size === 0) return undefined;
    return [...this.#pending][below(this.#pending.size)];
  }

  /** Records a response. Returns whether it is the first. */
  answer(change: SessionChange, register: Register): boolean {
    const { id } = change;
    const before = this.#responses.get(id);
    this.#pending.delete(change);
    if (before === undefined) {
      this.#responses.set(id, register);
      return true;
    }
    this.answeredAgain++;
    if (before.version !== register.version || before.value !== register.value) {
      const [first, second] = [JSON.stringify(before), JSON.stringify(register)];
      this.wrong.push(`change ${id} returned ${first}, but its retry returned ${second}`);
    }
    return false;
  }

  /** Records a failed attempt. Returns true if no attempt can have taken effect. */
  failed(change: SessionChange, maybeApplied: boolean): boolean {
    if (maybeApplied) return false;
    change.attempts--;
    const hadNoEffect = change.attempts === 0 && !this.#responses.has(change.id);
    if (!hadNoEffect) return false;
    this.#pending.delete(change);
    // Session sequence numbers must have no gaps, so the next change reuses this one's number.
    const { client } = change.operation;
    if (this.#sequences.get(client) === change.session.sequence) {
      this.#sequences.set(client, change.session.sequence - 1);
    }
    return true;
  }

  /** Returns a violation of exactly-once in a member's state, if any. */
  check(effects: Iterable<readonly [id: string, count: number]>): string | undefined {
    const counts = new Map(effects);
    for (const [id, count] of counts) {
      if (count !== 1) return `change ${id} took effect ${count} times`;
    }
    for (const id of this.#responses.keys()) {
      if (!counts.has(id)) return `change ${id} was acknowledged but never applied`;
    }
    return undefined;
  }
}
