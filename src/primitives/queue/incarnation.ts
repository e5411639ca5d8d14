/**
 * An incarnation tells a piece of work from all others of its queue, also from those with the same id.
 * The ids that the work generates derive from it, so they survive a recovery. It has the form of a
 * generated id, which serves as its own incarnation.
 */
import { placeAt } from './key-layout.ts';

const generatedId = /^\d{15}-[0-9a-z.]{1,80}$/;

export const isGeneratedId = (id: string): boolean => generatedId.test(id);

const derivedForm = /^\d{15}-[0-9a-f]{24}/;

/** Whether an id or incarnation derives from the work that pushed it. Other generated ones are shorter. */
export const isDerived = (incarnation: string): boolean => derivedForm.test(incarnation);

export function newIncarnation(pushedMs: number, sequence: number): string {
  return placeAt(pushedMs, sequence.toString(36));
}

/** Undefined for an item with a chosen id from before release 0.6. */
export function incarnationOf(
  id: string,
  item: { readonly incarnation?: string | undefined; readonly generation?: string | undefined },
): string | undefined {
  return (
    item.incarnation ?? (item.generation === undefined && generatedId.test(id) ? id : undefined)
  );
}
