import { expect, it, vi } from 'vitest';
import { checkOptions, checkOptionsStrictly, type NamesOf } from './known-options.ts';

const warn = vi.fn();
const logger = { warn };
/** The released options of `connectStore`, and one added since. */
const known = {
  timeoutMs: true,
  sessionTtlMs: true,
  client: true,
  name: true,
  logger: true,
  priority: 'number',
};

it.each([
  ['clients', 'client'],
  ['Client', 'client'],
  ['timeoutMS', 'timeoutMs'],
  ['timeout', 'timeoutMs'],
  ['nmae', 'name'],
])('rejects %s as a misspelling of %s', (given, meant) => {
  expect(() => checkOptions({ [given]: 1 }, known, false)).toThrow(
    `unknown option \`${given}\`: did you mean \`${meant}\`?`,
  );
});

it.each([
  ['known options', { name: 'a', client: {} }],
  ['options that resemble no known one', { port: 80, historyMs: 5, to: 'x' }],
  ['a near miss of an option that is also given', { name: 'a', names: ['a', 'b'] }],
  ['a misspelt option that is undefined', { clients: undefined }],
])('the check for misspelt options does not throw for %s', (_, given) => {
  expect(() => checkOptions(given, known, false)).not.toThrow();
});

it.each([null, undefined, 'a', 5])('rejects %s, which is not an options object', (given) => {
  expect(() => checkOptions(given, known, false)).toThrow('options must be an object');
});

it.each([
  ['tz', 'the options are timeoutMs, '],
  ['priorty', 'did you mean `priority`?'],
])(
  'warns once, instead of throwing, about the unknown option %s, which is not a misspelling of a released option',
  (name, hint) => {
    warn.mockClear();
    for (const value of [1, 2]) checkOptions({ [name]: value, logger }, known, false);
    expect(warn).toHaveBeenCalledExactlyOnceWith(
      {},
      expect.stringContaining(`\`${name}\` is ignored: ${hint}`),
    );
  },
);

it.each([{ match: 'a*' }, { match: undefined }, /a/, new Set(['a'])])(
  'the strict options check, used by calls that delete data, rejects the options argument %o',
  (given) => {
    expect(() => checkOptionsStrictly(given, known)).toThrow(
      expect.objectContaining({ code: 'invalid-config' }),
    );
  },
);

interface Kinds {
  readonly limit: number;
  readonly run: () => void;
  readonly signal: AbortSignal;
  readonly list: readonly string[];
  readonly facts: object;
  readonly on: 'memory' | 'disk';
  readonly any: string;
}
const kinds: NamesOf<Kinds> = {
  limit: 'number',
  run: 'function',
  signal: 'signal',
  list: 'list',
  facts: 'object',
  on: ['memory', 'disk'],
  any: true,
};

it.each([
  ['limit', '5', 'limit is "5": it must be a number'],
  ['limit', Number.NaN, 'limit is NaN: it must be a number'],
  ['run', true, 'run is true: it must be a function'],
  ['signal', new AbortController(), 'signal is an object: it must be an AbortSignal'],
  ['list', 'a', 'list is "a": it must be a list'],
  ['facts', 5, 'facts is 5: it must be an object'],
  ['on', 'dsik', 'on is "dsik": it must be one of memory, disk'],
])('rejects the option `%s` when it has the wrongly typed value %s', (name, value, message) => {
  expect(() => checkOptions({ [name]: value }, kinds, false)).toThrow(message);
});

it('accepts values of the right type, and null for the default', () => {
  const { signal } = new AbortController();
  const right = { limit: 5, run: () => {}, signal, list: [], facts: {}, on: 'disk', any: 5 };
  expect(() => checkOptions(right, kinds, false)).not.toThrow();
  expect(() => checkOptions({ limit: null, signal: null }, kinds, false)).not.toThrow();
});
