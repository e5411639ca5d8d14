/**
 * The stock, as a state machine. A command commits only if what it read is unchanged, so two instances
 * never sell the same unit.
 */
import { machine, map, Refusal } from 'quorate/store';

export const products = new Map([
  ['coffee', { cents: 1400, units: 50 }],
  ['grinder', { cents: 4900, units: 4 }],
  ['espresso-machine', { cents: 129_000, units: 10 }],
]);

/** Reserves one unit, and returns its price. */
function take({ sold, reservations }, id, product) {
  const { cents, units = 0 } = products.get(product) ?? {};
  const count = sold.get(product) ?? 0;
  if (count >= units) throw new Refusal('sold-out', `Sorry, the ${product} is sold out.`);
  sold.set(product, count + 1);
  reservations.set(id, { product, isReleased: false });
  return cents;
}

export function stockMachine(orders, updates) {
  return machine({
    state: { sold: map(), reservations: map() },
    commands: {
      reserve(state, { id, product }, { writes }) {
        // The client chooses the id, so repeating a request does not create a second order.
        if (state.reservations.has(id)) return;
        const cents = take(state, id, product);
        // The order's workflow exists exactly if this reservation does.
        writes.push(orders, { product, cents }, { id });
        writes.publish(updates, { id, product, status: 'waiting' });
      },
      // An order that was pushed or retried in the console holds no unit yet.
      ensureReserved(state, { id, product }) {
        if (state.reservations.get(id)?.isReleased !== false) take(state, id, product);
      },
      release({ sold, reservations }, id) {
        const { product, isReleased = true } = reservations.get(id) ?? {};
        if (isReleased) return;
        sold.set(product, sold.get(product) - 1);
        reservations.set(id, { product, isReleased: true });
      },
    },
    queries: {
      left: ({ sold }) =>
        Object.fromEntries(
          [...products].map(([product, { units }]) => [product, units - (sold.get(product) ?? 0)]),
        ),
    },
  });
}
