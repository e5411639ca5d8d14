/**
 * The ids of what a piece of work pushes. They are the same when a recovery makes that work run again,
 * and so are the idempotency keys of those items. Runs outlive releases: never change the derivation.
 */

import { stringifyJson } from '../../base/json.ts';
import { latin1 } from '../../base/latin1.ts';
import { packItems } from '../../primitives/queue/item-pack.ts';
import { placeAt } from '../../primitives/queue/key-layout.ts';
import type { Push } from '../../primitives/queue/push.ts';
import { jsonText } from '../values/formats.ts';

/** Set by the entry point, because this layer cannot import Node's modules. */
export const idHash: { sha256Hex: ((text: string) => string) | undefined } = {
  sha256Hex: undefined,
};

/** What tells the pushes of one piece of work apart. */
export type PushIds = 'payload' | 'position';

/** Work that can run again. */
export interface Origin {
  /** Its ids start with this time. */
  readonly timeMs: number;
  /** Differs from that of all other work. */
  readonly path: readonly (string | number)[];
  readonly pushIds: PushIds | undefined;
}

const hashDigits = 24;

/**
 * Whether a derived id's handler has pushed others to the same queue. An id without a dot then states its
 * incarnation, which is the id itself anyway, so that every release accepts the mark.
 */
export function isOneOfSeveral(
  id: string,
  item: { readonly incarnation?: string | undefined },
): boolean {
  return id.includes('.') || item.incarnation === id;
}

/** Undefined if there is nothing to derive it from. */
export function derivedId(
  origin: Pick<Origin, 'timeMs' | 'path'> | undefined,
  ...more: Origin['path']
): string | undefined {
  const hash = origin && idHash.sha256Hex?.(stringifyJson([...origin.path, ...more]));
  return hash && placeAt(origin!.timeMs, hash.slice(0, hashDigits));
}

/** What {@link DerivedIds} needs of a push. */
interface Prepared {
  readonly id: string;
  readonly push: Push;
  readonly body: Uint8Array | Promise<Uint8Array>;
}

/** Numbers the pushes of one attempt, by origin and queue. */
export class DerivedIds {
  readonly #latest = new Map<string, { readonly position: number; readonly stem: string }>();
  /** By queue. */
  readonly #firstPushes = new Map<string, Push>();
  /** How often each payload was pushed, by the id of the first such push. */
  readonly #occurrences = new Map<string, number>();

  /** Replaces the generated id. A chosen one stays, and the item gets a derived incarnation instead. */
  apply<Given extends Prepared>(
    origin: Origin | undefined,
    prepared: Given,
    value: unknown,
  ): Given {
    if (origin === undefined) return prepared;
    const { push } = prepared;
    if (push.chosen) {
      Object.assign(push, { incarnation: derivedId(origin, push.queue, push.id) });
      return prepared;
    }
    const id =
      origin.pushIds === 'payload'
        ? this.#byPayload(origin, prepared, value)
        : this.#byPosition(origin, push);
    if (id === undefined) return prepared;
    Object.assign(push, { id });
    this.#markIfSeveral(push);
    return { ...prepared, id };
  }

  #markIfSeveral(push: Push): void {
    const first = this.#firstPushes.get(push.queue);
    if (first === undefined) return void this.#firstPushes.set(push.queue, push);
    for (const each of [first, push])
      if (!isOneOfSeveral(each.id, each)) Object.assign(each, { incarnation: each.id });
  }

  #byPayload(origin: Origin, { push, body }: Prepared, value: unknown): string | undefined {
    // An asynchronous schema encodes the value only after the id has been returned.
    const payload = ArrayBuffer.isView(body) ? latin1(body) : jsonText(value);
    const first = derivedId(
      origin,
      push.queue,
      'payload',
      payload,
      push.name ?? '',
      push.group ?? '',
      ...(push.tenant === undefined ? [] : [push.tenant]),
    );
    if (first === undefined) return undefined;
    const occurrence = this.#occurrences.get(first) ?? 0;
    this.#occurrences.set(first, occurrence + 1);
    return occurrence === 0 ? first : derivedId(origin, first, occurrence);
  }

  #byPosition(origin: Origin, { queue }: Push): string | undefined {
    const key = stringifyJson([origin.path, queue]);
    const latest = this.#latest.get(key);
    const position = (latest?.position ?? -1) + 1;
    const slot = position % packItems;
    const stem = slot > 0 ? latest!.stem : derivedId(origin, queue, position);
    if (stem === undefined) return undefined;
    this.#latest.set(key, { position, stem });
    // A dot lets items share a record. That must not depend on options, which can vary with the time.
    return position === 0 ? stem : `${stem}.${slot.toString(16)}`;
  }
}
