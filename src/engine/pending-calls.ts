/**
 * Tracks incoming calls that the application handles: leader, backup and operator calls. The engine
 * emits them as effects and matches the responses by id.
 */
import { ChurnMap } from '../base/churn-map.ts';
import { NO_MEMBER } from '../raft/entry.ts';
import type { Context } from './context.ts';
import { noLeaderError } from './errors.ts';
import type { GroupId } from './ids.ts';
import type { CallResult } from './peers/calls.ts';

type RespondToCall = (result: CallResult) => void;

export class PendingCalls {
  readonly #context: Context;
  #next = 1;
  readonly #open = new ChurnMap<number, RespondToCall>();

  constructor(context: Context) {
    this.#context = context;
  }

  /**
   * Passes a leader call to the application.
   * @throws QuorateError `no-leader`, `replica-diverged`
   */
  passLeaderCall(group: GroupId, payload: Uint8Array, answer: RespondToCall): void {
    const replica = this.#context.replicas.get(group);
    if (replica?.role !== 'leader') throw noLeaderError(group, replica?.leader ?? NO_MEMBER);
    if (replica.diverged !== undefined) throw replica.diverged;
    this.#context.emit({ type: 'called', call: this.#begin(answer), group, payload });
  }

  /** Passes a member call, which belongs to no group, to the application. */
  passMemberCall(payload: Uint8Array, answer: RespondToCall): void {
    this.#context.emit({ type: 'member-called', call: this.#begin(answer), payload });
  }

  /** Passes a request for a backup, or for its next chunk, to the application. */
  passBackupCall(payload: Uint8Array, answer: RespondToCall): void {
    this.#context.emit({ type: 'backup-called', call: this.#begin(answer), payload });
  }

  /** Passes an operator's query or command to the application. */
  passOperatorCall(payload: Uint8Array, answer: RespondToCall): void {
    this.#context.emit({ type: 'operator-called', call: this.#begin(answer), payload });
  }

  /** Completes a call with the application's response. */
  answer(call: number, result: CallResult): void {
    this.#open.take(call)?.(result);
  }

  #begin(answer: RespondToCall): number {
    const call = this.#next++;
    this.#open.set(call, answer);
    return call;
  }
}
