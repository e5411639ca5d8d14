import { expect, it } from 'vitest';
import {
  kindsOf,
  listOf,
  type NamesOf,
  readOptions,
  readSelection,
  unlessFalsy,
} from './known-options.ts';

interface Options {
  readonly timeoutMs: number;
  readonly name: string;
  readonly force: boolean;
  readonly run: () => void;
  readonly signal: AbortSignal;
  readonly list: readonly string[];
  readonly facts: object;
  readonly on: 'memory' | 'disk';
  readonly tls: { readonly key: string };
  readonly peers: readonly { readonly name: string }[];
  readonly any: string | number;
}
const known: NamesOf<Options> = {
  timeoutMs: 'number',
  name: 'id',
  force: 'boolean',
  run: 'function',
  signal: 'signal',
  list: 'list',
  facts: 'object',
  on: ['memory', 'disk'],
  tls: unlessFalsy({ key: 'id' }),
  peers: listOf({ name: 'text' }),
  any: true,
};

it.each([
  [{ timeoutMS: 1 }, 'unknown option `timeoutMS`: did you mean `timeoutMs`?'],
  [{ timeout: 1 }, 'unknown option `timeout`: did you mean `timeoutMs`?'],
  [{ nmae: 'a', name: 'a' }, 'unknown option `nmae`: did you mean `name`?'],
  [{ colour: null }, 'unknown option `colour`: the options are timeoutMs, name'],
  [Object.create({ colour: 1 }), 'unknown option `colour`'],
  [{ tls: { ca: 'a' } }, 'unknown option `tls.ca`: the options are key'],
  [{ peers: [{ name: 'a' }, { host: 'b' }] }, 'unknown option `peers[1].host`'],
  [{ peers: [{ name: 1 }] }, 'peers[0].name is 1: it must be text'],
  [{ timeoutMs: '5s' }, 'timeoutMs is "5s": it must be a number'],
  [{ timeoutMs: ' ' }, 'timeoutMs is " ": it must be a number'],
  [{ timeoutMs: Number.NaN }, 'timeoutMs is NaN: it must be a number'],
  [{ name: 2 ** 53 }, 'it must be text'],
  [{ force: 'false' }, 'force is "false": it must be true or false'],
  [{ run: true }, 'run is true: it must be a function'],
  [{ signal: new AbortController() }, 'type AbortController: it must be an AbortSignal'],
  [{ list: 'a' }, 'list is "a": it must be a list'],
  [{ facts: 5 }, 'facts is 5: it must be an object'],
  [{ on: 'dsik' }, 'on is "dsik": it must be one of memory, disk'],
  [{ tls: 'hunter2' }, 'tls is a string: it must be an object such as { key }'],
])('rejects %o', (given, message) => {
  const error = { code: 'invalid-config', message: expect.stringContaining(message) };
  expect(() => readOptions(given, known)).toThrow(expect.objectContaining(error));
});

it.each([
  [null],
  [undefined],
  ['a'],
  [5],
  [[]],
  [new Date(0)],
  [new Map()],
  [AbortSignal.abort()],
  [Promise.resolve()],
])('rejects %s in the place of options', (given) =>
  expect(() => readOptions(given, known)).toThrow('options must be an object'),
);

it('returns valid options as they are', () => {
  const { signal } = new AbortController();
  const given = {
    timeoutMs: 5,
    run() {},
    signal,
    list: [],
    on: 'disk',
    any: null,
    colour: undefined,
  };
  expect(readOptions(given, known)).toBe(given);
});

it('converts unambiguous values, in a copy', () => {
  const given = Object.freeze({
    timeoutMs: ' 500 ',
    name: 7n,
    list: new Set(['a']),
    tls: { key: 1 },
  });
  expect(readOptions(given, known)).toEqual({
    timeoutMs: 500,
    name: '7',
    list: ['a'],
    tls: { key: '1' },
  });
});

it('leaves no property for an absent option, which would replace a default', () => {
  const given = { timeoutMs: undefined, name: null, tls: false, force: false };
  expect(readOptions(given, known)).toStrictEqual({ force: false });
});

it('keeps inherited options in its copy, also private and frozen ones', () => {
  class Settings {
    readonly #name = 'a';
    readonly signal = undefined;
    get name() {
      return this.#name;
    }
  }
  expect(readOptions(new Settings(), known).name).toBe('a');
  const defaults = Object.freeze({ timeoutMs: '5', name: null, force: true });
  const { timeoutMs, name, force } = readOptions(Object.create(defaults), known);
  expect([timeoutMs, name, force]).toEqual([5, undefined, true]);
});

it('derives the kinds of settings from their defaults', () => {
  const settings = kindsOf({ isOn: true, inner: { count: 1 } });
  expect(readOptions({ inner: { count: '2' } }, settings)).toEqual({ inner: { count: 2 } });
  expect(() => readOptions({ isOn: 1 }, settings)).toThrow('true or false');
});

it.each([
  { prefix: undefined },
  { prefix: null },
  { prefx: undefined },
  Object.create({ prefix: undefined }),
  /a/,
])('rejects the selection %o, which would select everything', (given) =>
  expect(() => readSelection(given, { prefix: true }, known)).toThrow(/prefi?x/),
);

it('accepts a selection with other options that are undefined', () => {
  const given = { prefix: 'a', timeoutMs: undefined };
  expect(readSelection(given, { prefix: true }, known)).toEqual({ prefix: 'a' });
});
