/** What the API and the console both derive from an item's record. */
import type { Described } from '../../primitives/queue/inspect.ts';
import type { Step } from '../../primitives/workflow/step-record.ts';
import { nameOfWire } from '../backends/key-layout.ts';

interface Ref {
  readonly queue: string;
  readonly id: string;
}

export const refOf = ({ queue, id }: Ref): Ref => ({
  queue: nameOfWire(queue),
  id: nameOfWire(id),
});

/** The first item that invoked it, and those that wait for it or have recorded its failure. */
export function parentsOf({ invokedBy, parents = [], formerParents = [] }: Described): Ref[] {
  const links = [...(invokedBy ? [invokedBy] : []), ...formerParents, ...parents];
  return [...new Map(links.map((link) => [`${link.queue}/${link.id}`, link])).values()].map(refOf);
}

/** How many attempts of a step have failed or succeeded. */
export function attemptsOf({ kind, failures = 0, failure, order, child }: Step): number {
  if (kind !== 'step' || child !== undefined) return 0;
  return failures + Number(order !== undefined && failure === undefined);
}

/** Only those that the item has. */
export function labelsOf({ name, tenant, version, isSetAside, deferredMs, formerId }: Described) {
  return {
    ...(formerId !== undefined && { formerId: nameOfWire(formerId) }),
    ...(name !== undefined && { name }),
    ...(tenant !== undefined && { tenant: nameOfWire(tenant) }),
    ...(version !== undefined && { version }),
    ...((isSetAside || deferredMs !== undefined) && { awaitsCode: true as const }),
  };
}
