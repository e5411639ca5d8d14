/**
 * Tracks incoming calls that the application handles: leader, backup and operator calls. The engine
 * emits them as effects and matches the responses by id.
 */
import { NOBODY } from '../raft/entry.ts';
import type { Context } from './context.ts';
import { noLeaderError } from './errors.ts';
import type { GroupId } from './ids.ts';
import type { CallResult } from './peers/calls.ts';

type AnswerCall = (result: CallResult) => void;

export class PendingCalls {
  readonly #context: Context;
  #next = 1;
  readonly #open = new Map<number, AnswerCall>();

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Asks the application as the leader of a group.
   * @throws QuorateError `no-leader`, `replica-diverged`
   */
  askLeader(group: GroupId, payload: Uint8Array, answer: AnswerCall): void {
    const replica = this.#context.replicas.get(group);
    if (replica?.role !== 'leader') throw noLeaderError(group, replica?.leader ?? NOBODY);
    if (replica.diverged !== undefined) throw replica.diverged;
    this.#context.emit({ type: 'called', call: this.#begin(answer), group, payload });
  }

  /** Asks the application beside all groups. */
  askMember(payload: Uint8Array, answer: AnswerCall): void {
    this.#context.emit({ type: 'member-called', call: this.#begin(answer), payload });
  }

  /** Asks for a backup, or for a piece of one. */
  askBackup(payload: Uint8Array, answer: AnswerCall): void {
    this.#context.emit({ type: 'backup-called', call: this.#begin(answer), payload });
  }

  /** Asks what operators want to know, or to have done. */
  askOperator(payload: Uint8Array, answer: AnswerCall): void {
    this.#context.emit({ type: 'operator-called', call: this.#begin(answer), payload });
  }

  /** The application answers. */
  answer(call: number, result: CallResult): void {
    const answer = this.#open.get(call);
    this.#open.delete(call);
    answer?.(result);
  }

  #begin(answer: AnswerCall): number {
    const call = this.#next++;
    this.#open.set(call, answer);
    return call;
  }
}
