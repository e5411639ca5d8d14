/**
 * Type checks must accept values from another V8 realm: under Jest, Node's APIs return such values.
 */
import { runInNewContext } from 'node:vm';
import { expect, test } from 'vitest';
import { isDate, isError, isMap, isPlainObject, isSet } from './type-checks.ts';

const checks = [isDate, isError, isMap, isPlainObject, isSet];

test.each([
  ['new Date(0)', [isDate]],
  ['new TypeError()', [isError]],
  ['new Map()', [isMap]],
  ['new Set()', [isSet]],
  ['({})', [isPlainObject]],
  ['Object.create(null)', [isPlainObject]],
  ['Object.create(Object.create(null))', []],
  ['new (class {})()', []],
  ['[]', []],
])(
  'the type checks (isDate, isMap, isPlainObject, …) classify %s correctly when it comes from another VM context',
  (code, expected) => {
    expect(checks.filter((check) => check(runInNewContext(code)))).toEqual(expected);
  },
);
