/**
 * The store operations with which `result()` registers and unregisters as a waiter. See
 * `tickets.ts`.
 */
import * as is from '../shape.ts';
import { rule } from '../view.ts';
import { openNativeQueue } from './open-queue.ts';
import { editSuccessor } from './successors.ts';
import { claimOutcome, issueTicket, returnTicket } from './tickets.ts';

export const ticketsPerCall = 250;

const bounded = <Value>(shape: is.Shape<Value>): is.Shape<readonly Value[]> => {
  const isList = is.list(shape);
  return (value): value is Value[] => isList(value) && value.length <= ticketsPerCall;
};

/**
 * Returns a ticket (a number under which the outcome is kept) for the latest push of each id, or 0
 * if there is no such item. The list is shorter than `ids` if the entry's budget ran out.
 */
export const awaitItems = rule({
  name: 'await',
  since: 'result-tickets',
  args: is.object({ queue: is.name, ids: bounded(is.name) }),
  // Retried later, it would miss a result.
  isEssential: () => true,
  run(view, { queue, ids }): number[] {
    const layout = openNativeQueue(view, 'read', queue, 'result()');
    const tickets: number[] = [];
    for (const id of ids) {
      if (tickets.length > 0 && layout.view.isOverBudget) break;
      const item = layout.find(id);
      if (item !== undefined) layout.touch(item);
      const holder = item && (editSuccessor(layout.view, queue, item) ?? item);
      tickets.push(
        holder === undefined
          ? claimOutcome(layout.view, queue, id)
          : issueTicket(layout.view, queue, holder),
      );
    }
    return tickets;
  },
});

export const stopAwaiting = rule({
  name: 'unawait',
  since: 'result-tickets',
  args: is.object({ queue: is.name, tickets: bounded(is.count) }),
  isEssential: () => true,
  run(view, { queue, tickets }): null {
    const layout = openNativeQueue(view, 'read', queue, 'result()');
    for (const ticket of tickets) returnTicket(layout.view, queue, ticket);
    return null;
  },
});
