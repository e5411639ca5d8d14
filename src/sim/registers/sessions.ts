/**
 * Exactly once (thesis §6.3): changes made in a session that have no answer yet, because the process
 * that asked has crashed or does not know the outcome. Clients on any member retry them from time to
 * time, however late, and possibly at the same time. All must get the same answer, and in the end
 * every member's state says how often each change took effect.
 */
import type { SessionMark } from '../../engine/group/envelope.ts';
import type { Operation } from '../checkers/history.ts';
import type { Register, RegisterInput } from './registers.ts';

/** The maximum number of changes to retry. The oldest are dropped first. */
const openMax = 30;

/** A change of a session. */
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
  readonly #open = new Set<SessionChange>();
  readonly #answered = new Map<string, Register>();
  /** The violations found so far. */
  readonly wrong: string[] = [];
  /** The number of retries, and of repeated responses. */
  repeated = 0;
  answeredAgain = 0;

  /** The number of acknowledged changes. */
  get answered(): number {
    return this.#answered.size;
  }

  /** Starts the next change of a client's session. */
  begin(client: number, operation: Operation<RegisterInput, Register>): SessionChange {
    const sequence = (this.#sequences.get(client) ?? 0) + 1;
    this.#sequences.set(client, sequence);
    const session = { client: `client ${client}`, sequence };
    const id = `${client}/${sequence}`;
    const change = { id, session, input: operation.input, operation, attempts: 0 };
    this.#open.add(change);
    for (const oldest of this.#open) {
      if (this.#open.size <= openMax) break;
      this.#open.delete(oldest);
    }
    return change;
  }

  /** The client's pending change, which it retries before starting another. */
  openOf(client: number): SessionChange | undefined {
    for (const change of this.#open) if (change.operation.client === client) return change;
    return undefined;
  }

  /** A random pending change of any client. */
  anyOpen(below: (limit: number) => number): SessionChange | undefined {
    if (this.#open.size === 0) return undefined;
    return [...this.#open][below(this.#open.size)];
  }

  /** Records a response. Returns whether it is the first. */
  answer(change: SessionChange, register: Register): boolean {
    const { id } = change;
    const before = this.#answered.get(id);
    this.#open.delete(change);
    if (before === undefined) {
      this.#answered.set(id, register);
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
    const isVoid = change.attempts === 0 && !this.#answered.has(change.id);
    if (!isVoid) return false;
    this.#open.delete(change);
    // Sequences have no gaps, so the next change reuses the number of one that had no effect.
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
    for (const id of this.#answered.keys()) {
      if (!counts.has(id)) return `change ${id} was acknowledged but never applied`;
    }
    return undefined;
  }
}
