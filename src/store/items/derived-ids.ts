/**
 * The ids of what a piece of work pushes. They are the same when a recovery makes that work run again,
 * and so are the idempotency keys of those items. Runs outlive releases: never change the derivation.
 */
import { stringifyJson } from '../../base/json.ts';
import { packItems } from '../../primitives/queue/item-pack.ts';
import { placeAt } from '../../primitives/queue/key-layout.ts';
import type { Push } from '../../primitives/queue/push.ts';

/** Set by the entry point, because this layer cannot import Node's modules. */
export const idHash: { sha256Hex: ((text: string) => string) | undefined } = {
  sha256Hex: undefined,
};

/** Work that can run again. */
export interface Origin {
  /** Its ids start with this time. */
  readonly timeMs: number;
  /** Differs from that of all other work. */
  readonly path: readonly (string | number)[];
}

const hashDigits = 24;

/** Undefined if there is nothing to derive it from. */
export function derivedId(origin: Origin | undefined, ...more: Origin['path']): string | undefined {
  const hash = origin && idHash.sha256Hex?.(stringifyJson([...origin.path, ...more]));
  return hash && placeAt(origin!.timeMs, hash.slice(0, hashDigits));
}

/** Numbers the pushes of one attempt, by origin and queue. */
export class DerivedIds {
  readonly #latest = new Map<string, { readonly position: number; readonly stem: string }>();

  /** Replaces the generated id. A chosen one stays, and the item gets a derived incarnation instead. */
  apply<Prepared extends { readonly id: string; readonly push: Push }>(
    origin: Origin | undefined,
    prepared: Prepared,
  ): Prepared {
    if (origin === undefined) return prepared;
    const { push } = prepared;
    if (push.chosen) {
      Object.assign(push, { incarnation: derivedId(origin, push.queue, push.id) });
      return prepared;
    }
    const key = stringifyJson([origin.path, push.queue]);
    const latest = this.#latest.get(key);
    const position = (latest?.position ?? -1) + 1;
    const slot = position % packItems;
    const stem = slot > 0 ? latest!.stem : derivedId(origin, push.queue, position);
    if (stem === undefined) return prepared;
    this.#latest.set(key, { position, stem });
    // A dot lets items share a record. That must not depend on options, which can vary with the time.
    const id = position === 0 ? stem : `${stem}.${slot.toString(16)}`;
    Object.assign(push, { id });
    return { ...prepared, id };
  }
}
