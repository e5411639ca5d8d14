/** Writes the calls of one batch as JSON, and joins consecutive jobs into a command: see `packed-jobs.ts`. */

import { QuorateError } from '../../base/errors.ts';
import { stringifyJson } from '../../base/json.ts';
import { definedCount } from '../../base/prototypes.ts';
import { write } from '../../primitives/keys.ts';
import {
  hexDigits,
  isPackableId,
  type PackedId,
  type PackedJob,
  packedLimits,
  packedMark,
} from '../../primitives/native/packed-jobs.ts';
import { sameCall } from '../../primitives/native/protocol.ts';
import type { Push } from '../../primitives/queue/push.ts';
import { pushItem } from '../../primitives/queue/push-item.ts';
import { completeItem } from '../../primitives/queue/work.ts';
import type { Infer } from '../../primitives/shape.ts';
import type { Sized } from './pending-bytes.ts';

/** A call that can be packed. A completion has a token. */
interface Job {
  readonly queue: string;
  readonly items: readonly { readonly id: string }[];
  readonly token: number | undefined;
  readonly result: string | undefined;
}

/** The most that an id's punctuation and token take. */
const itemLengthMax = 24;

export class CallEncoder {
  hasPacked = false;
  readonly #mayPack: () => boolean;
  #roomLeft: number;
  #json = '';
  #previous: Sized | undefined;
  /** The packed command that the next job can join. */
  #open: [mark: number, queue: string, ...PackedJob[]] | undefined;
  #stem: string | undefined;
  #idsLeft = packedLimits.ids;

  /** @param sizeMax in characters and bytes of blobs. The first call may exceed it. */
  constructor(sizeMax: number, mayPack: () => boolean) {
    this.#roomLeft = sizeMax;
    this.#mayPack = mayPack;
  }

  /** Returns false if the batch is full. @throws if the call cannot be encoded, which leaves the batch as it was */
  add(call: Sized): boolean {
    const job = jobOf(call);
    const isPacked =
      job !== undefined &&
      job.items.length <= this.#idsLeft &&
      job.queue.length <= packedLimits.queueLength &&
      job.items.every(({ id }) => isPackableId(id)) &&
      this.#mayPack();
    const text = isPacked ? '' : plainText(call, this.#previous);
    let size = isPacked ? this.#sizeOf(job) : text.length;
    for (const blob of call.blobs) size += blob.length + 4;
    if (size > this.#roomLeft && this.#previous !== undefined) return false;
    this.#roomLeft -= size;
    this.#previous = call;
    if (!isPacked || job.queue !== this.#open?.[1]) this.#close();
    if (isPacked) this.#pack(job, call.rule === pushItem);
    else this.#append(text);
    return true;
  }

  /** The calls, separated by commas. */
  finish(): string {
    this.#close();
    return this.#json;
  }

  #sizeOf({ queue, items, result = '' }: Job): number {
    // A result is JSON, so escaping at most doubles it.
    let size = 2 * result.length + (queue === this.#open?.[1] ? 0 : stringifyJson(queue).length);
    for (const { id } of items) size += id.length + itemLengthMax;
    return size;
  }

  #pack({ queue, items, token, result }: Job, isPush: boolean): void {
    this.hasPacked = true;
    this.#idsLeft -= items.length;
    this.#open ??= [packedMark, queue];
    if (token === undefined && !isPush)
      return void this.#open.push([items.map(({ id }) => this.#shorten(id))]);
    const id = this.#shorten(items[0]!.id);
    if (token === undefined) this.#open.push(id);
    else this.#open.push(result === undefined ? [id, token] : [id, token, result]);
  }

  #shorten(id: string): PackedId {
    const stem = id.slice(0, -1);
    const digit = stem === this.#stem ? hexDigits.indexOf(id.at(-1)!) : -1;
    this.#stem = stem;
    return digit < 0 ? id : digit;
  }

  #close(): void {
    if (this.#open === undefined) return;
    this.#append(stringifyJson(this.#open));
    this.#open = undefined;
    this.#stem = undefined;
  }

  #append(text: string): void {
    this.#json = this.#json === '' ? text : `${this.#json},${text}`;
  }
}

/** Counting the fields keeps a call with any other field, also a future one, from being packed without it. */
const hasFields = (object: object, count: number): boolean => definedCount(object) === count;

function jobOf({ rule, args, blobs }: Sized): Job | undefined {
  if (rule === pushItem) return pushesOf([args as Push], blobs);
  if (rule === completeItem) {
    const given = args as Infer<typeof completeItem.args>;
    const { queue, claim } = given;
    const result = Object.hasOwn(given, 'result') ? given.result : undefined;
    const isPlain = hasFields(given, result === undefined ? 2 : 3) && hasFields(claim, 2);
    if (!isPlain || blobs.length > 0) return undefined;
    return { queue, items: [claim], token: claim.token, result };
  }
  if (rule !== write) return undefined;
  const { changes } = args as Infer<typeof write.args>;
  if (!Object.hasOwn(changes, 'pushes') || !changes.pushes?.length) return undefined;
  const isPlain = hasFields(args as object, 1) && hasFields(changes, 3);
  const isOnlyPushes = changes.puts?.length === 0 && changes.deletes?.length === 0;
  return isPlain && isOnlyPushes ? pushesOf(changes.pushes, blobs) : undefined;
}

function pushesOf(items: readonly Push[], blobs: Sized['blobs']): Job | undefined {
  const { queue } = items[0]!;
  const isPlain = items.every((push) => push.queue === queue && hasFields(push, 2));
  if (!isPlain || blobs.length !== items.length) return undefined;
  return { queue, items, token: undefined, result: undefined };
}

function plainText(call: Sized, previous: Sized | undefined): string {
  if (isRepeated(call, previous)) return `${sameCall}`;
  try {
    return `["${call.rule.name}",${stringifyJson(call.args)},${call.blobs.length}]`;
  } catch (cause) {
    if (!(cause instanceof RangeError)) throw cause;
    const text = 'the request is too large to encode: split it, or store large data elsewhere';
    throw new QuorateError('request-too-large', text, { cause });
  }
}

function isRepeated({ rule, args, blobs }: Sized, previous: Sized | undefined): boolean {
  if (rule !== previous?.rule || blobs.length !== previous.blobs.length) return false;
  const before = previous.args;
  if (!Array.isArray(args) || !Array.isArray(before)) return args === before;
  return args.length === before.length && args.every((value, at) => value === before[at]);
}
