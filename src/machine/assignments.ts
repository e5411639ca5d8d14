/**
 * Rejects assignments that would not be stored, such as `seats[7] = user` on a map. Freezing is not
 * enough, because code that is not in strict mode ignores a failed assignment.
 */
import { QuorateError } from '../base/errors.ts';

export function strictState(fields: object): Record<string, unknown> {
  const advice = (key: string): string =>
    `cannot assign to ${key} in the state: declare a plain value of that name, or use the methods of a collection, or the \`value\` of a cell`;
  return rejectingAssignments(Object.seal(fields), advice) as Record<string, unknown>;
}

/** Methods reach private fields through `this`, so the proxy is the collection's prototype. */
export function strictCollection(name: string, collection: object): object {
  const advice = (key: string): string =>
    `cannot assign to the property ${key} of the state field ${name}: use the methods of a collection, or the \`value\` of a cell`;
  const prototype = rejectingAssignments(Object.create(Object.getPrototypeOf(collection)), advice);
  return Object.freeze(Object.setPrototypeOf(collection, prototype));
}

function rejectingAssignments(target: object, advice: (key: string) => string): object {
  return new Proxy(target, {
    set(_, key, value, receiver) {
      if (Reflect.set(target, key, value, receiver)) return true;
      throw new QuorateError('read-only', advice(String(key)));
    },
  });
}
