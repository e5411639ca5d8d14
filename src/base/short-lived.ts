/**
 * Wrap a function in this when each call or job assigns one to a property. V8 takes a direct assignment
 * for a method and allocates it in the old generation, where it keeps its scope until a full collection.
 */
export function shortLived<Callback>(callback: Callback): Callback {
  return callback;
}
