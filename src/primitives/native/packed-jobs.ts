/**
 * One command for consecutive pushes and completions of a queue. It is only a shorter way to write them:
 * members expand it before they look at the batch, so each call keeps its checks, outcome and receipt.
 *
 *     [1, queue, job, job, …]
 *
 *     id                      a push without options
 *     [[id, id, …]]           a pushMany() of those
 *     [id, token, result?]    a completion without writes or output
 *
 * An id is a string, or a number for the previous id with that final hexadecimal digit. This is a log format.
 */
import * as is from '../shape.ts';

export const packedMark = 1;
/** These bound what a short message can expand to. The ids are counted per batch. */
export const packedLimits = { ids: 2_000, queueLength: 256 };
/** Needs no escaping in JSON. */
export const isPackableId: is.Shape<string> = is.matching(/^[\w.:-]{1,128}$/);
export const hexDigits = '0123456789abcdef';

export type PackedId = string | number;
export type PackedJob =
  | PackedId
  | readonly [ids: readonly PackedId[]]
  | readonly [id: PackedId, token: number, result?: string];

/** Expands the packed commands of one batch. The rules check the tokens and results, as of any call. */
export class JobUnpacker {
  #idsLeft = packedLimits.ids;
  #stem: string | undefined;

  /** Appends the command's calls. Returns false if it is malformed. */
  unpack(command: readonly unknown[], calls: unknown[]): boolean {
    const queue = command[1];
    if (!is.text(queue) || queue.length > packedLimits.queueLength) return false;
    this.#stem = undefined;
    for (let at = 2; at < command.length; at++) {
      const call = this.#callOf(queue, command[at]);
      if (call === undefined) return false;
      calls.push(call);
    }
    return command.length > 2;
  }

  #callOf(queue: string, job: unknown): unknown {
    if (!Array.isArray(job)) {
      const id = this.#idOf(job);
      return id && ['push', { queue, id }, 1];
    }
    if (job.length === 2 || job.length === 3) {
      const id = this.#idOf(job[0]);
      const args = { queue, claim: { id, token: job[1] } };
      return id && ['complete', job.length === 2 ? args : { ...args, result: job[2] }, 0];
    }
    const ids: unknown = job[0];
    if (job.length !== 1 || !Array.isArray(ids) || ids.length === 0) return undefined;
    const pushes: unknown[] = [];
    for (const each of ids) {
      const id = this.#idOf(each);
      if (id === undefined) return undefined;
      pushes.push({ queue, id });
    }
    return ['write', { changes: { puts: [], deletes: [], pushes } }, pushes.length];
  }

  #idOf(packed: unknown): string | undefined {
    if (--this.#idsLeft < 0) return undefined;
    if (isPackableId(packed)) {
      this.#stem = packed.slice(0, -1);
      return packed;
    }
    const isDigit = is.count(packed) && packed < hexDigits.length;
    return isDigit && this.#stem !== undefined ? this.#stem + hexDigits[packed] : undefined;
  }
}
