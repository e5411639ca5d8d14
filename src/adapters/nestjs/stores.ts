/** Keeps track of the module's stores, because Nest calls no hook after a failed start. */
import type { Store } from '../../store/store.ts';

type Closable = Pick<Store, 'close' | 'closed'>;

const opening = new Map<AbortController, Promise<unknown>>();
const open = new Set<Closable>();

export function tracked(create: (cancel: AbortController) => Promise<Closable>): Promise<Closable> {
  const cancel = new AbortController();
  const opened = create(cancel).then((store) => {
    open.add(store);
    void store.closed.then(() => open.delete(store));
    return store;
  });
  opening.set(cancel, opened);
  return opened.finally(() => opening.delete(cancel));
}

export async function closeStores(): Promise<void> {
  for (const cancel of opening.keys()) cancel.abort();
  // Nest receives their errors.
  await Promise.allSettled(opening.values());
  await Promise.all([...open].map((store) => store.close()));
}
