/** The store operations on counters. A counter is a record that holds a safe integer. */
import { QuorateError } from '../base/errors.ts';
import { toText } from './byte-string.ts';
import { counterPrefix } from './record-keys.ts';
import * as is from './shape.ts';
import { rule, type View } from './view.ts';

const counterKey = is.keyUnder(counterPrefix);

export const getCounter = rule({
  name: 'counter-get',
  since: 'always',
  query: true,
  args: counterKey,
  run: (view, key): number => readCounter(view, key),
});

export const addToCounter = rule({
  name: 'counter-add',
  since: 'always',
  args: is.tuple(counterKey, is.integer),
  run(view, [key, by]): number {
    const sum = readCounter(view, key) + by;
    if (Number.isSafeInteger(sum)) return store(view, key, sum);
    throw new QuorateError(
      'out-of-range',
      `adding ${by} to "${toText(key)}" would exceed ±(2^53 − 1)`,
    );
  },
});

export const setCounter = rule({
  name: 'counter-set',
  since: 'always',
  args: is.tuple(counterKey, is.integer),
  run: (view, [key, value]): number => store(view, key, value),
});

export function readCounter(view: View, key: string): number {
  view.authorize('read', key);
  const value = Number(view.record(key) ?? 0);
  if (Number.isSafeInteger(value)) return value;
  const text = `the value of "${toText(key)}" is not an integer: reset the counter with set()`;
  throw new QuorateError('invalid-input', text, { details: { key: toText(key) } });
}

function store(view: View, key: string, value: number): number {
  view.authorize('write', key);
  view.requireSpace();
  view.setRecord(key, value);
  return value;
}
