/** Errors for invalid machine definitions from untyped programs. */
import { expect, test } from 'vitest';
import { machine } from './definition.ts';
import { map, orderedMap } from './parts.ts';

const untyped = (init: unknown): unknown => Reflect.apply(machine, undefined, [init]);
const state = { values: map<string, number>() };
const commands = { clear: () => {} };

test.each([
  { what: 'no definition', init: undefined, setting: 'state', says: '`state` and `commands`' },
  { what: 'no commands', init: { state }, setting: 'commands', says: 'needs `commands`' },
  { what: 'no state', init: { commands }, setting: 'state', says: 'needs `state`' },
  {
    what: 'a misspelt name',
    init: { state, comands: commands },
    setting: 'comands',
    says: 'did you mean `commands`?',
  },
  {
    what: 'another word for commands',
    init: { state, actions: commands },
    setting: 'actions',
    says: 'unknown option `actions`',
  },
  {
    what: 'invalid commands',
    init: { state, commands: () => {} },
    setting: 'commands',
    says: '`commands` of a machine must be an object',
  },
  {
    what: 'an invalid migration',
    init: { state, commands, version: 2, from: machine({ state, commands }), migrate: true },
    setting: 'migrate',
    says: 'must be a function',
  },
  {
    what: 'a from option that is not a machine',
    init: { state, commands, version: 2, from: { state, commands } },
    setting: 'from',
    says: 'the previous version of the machine',
  },
])(
  'an invalid state machine definition is rejected with invalid-config: $what',
  ({ init, setting, says }) => {
    const refusal = { code: 'invalid-config', message: expect.stringContaining(says) };
    expect(() => untyped(init)).toThrow(
      expect.objectContaining({ ...refusal, details: { setting } }),
    );
  },
);

test('allows undefined commands', () => {
  const kept = { state, commands: { ...commands, later: undefined } };
  expect(() => untyped(kept)).not.toThrow();
});

test('a new version must say which data it drops', () => {
  const from = machine({ state: { seats: map(), sold: 0 }, commands: {} });
  const next = (state: Record<string, unknown>, more = {}) =>
    machine({ version: 2, from, state, commands: {}, ...more });
  const migrate = () => {};
  expect(() => next({ bookings: map(), sold: 0 }, { migrate })).toThrow(
    'omits the state field seats',
  );
  expect(() => next({ seats: map() })).toThrow('omits the state field sold');
  expect(() => next({ seats: orderedMap(), sold: 0 })).toThrow('from kind map to ordered-map');
  next({ bookings: map(), sold: 0 }, { retired: ['seats'] });
  next({ seats: orderedMap(), sold: 0 }, { migrate });
});
