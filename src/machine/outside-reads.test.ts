import { expect, test } from 'vitest';
import { machine } from '../index.ts';
import { asyncCommands, outsideReads } from './outside-reads.ts';

test('detects state machine commands that call Date.now() or other nondeterministic APIs, and suggests a replacement', () => {
  const { commands } = machine({
    state: { at: 0, id: '' },
    commands: {
      now: () => Date.now(),
      date: () => new Date().toISOString(),
      both: () => `${performance.now()} ${crypto.randomUUID()}`,
      // Neither of these is nondeterministic.
      given: (_state, at: number) => new Date(at).toISOString(),
      told(_state, _input: number, { timeMs, random }) {
        // A mention of Date.now() or Math.random() in a comment must not count.
        return timeMs + random.below(2);
      },
    },
  });
  expect(outsideReads({ commands })).toEqual([
    { command: 'now', reads: 'Date.now', instead: 'time', isReplaced: true },
    { command: 'date', reads: 'new Date()', instead: 'time', isReplaced: true },
    { command: 'both', reads: 'performance.now', instead: 'time', isReplaced: false },
    { command: 'both', reads: 'randomUUID', instead: 'random', isReplaced: false },
  ]);
});

const readsIn = (code: string) => {
  const run = new Function('state', 'input', code) as () => unknown;
  return outsideReads(machine({ state: {}, commands: { run } })).map(({ reads }) => reads);
};

test.each([
  ['return new Date', 'new Date'],
  ['return globalThis.Date.now()', 'Date.now'],
  ['return [...Date.now().toString()]', 'Date.now'],
  ['return Temporal.Now.instant()', 'Temporal.Now'],
  ['return "http://a" + Math.random()', 'Math.random'],
  ['return /["]/.test(input) ? Math.random() : "a"', 'Math.random'],
  ['return `a$' + '{`b$' + '{{}.c}` + Date.now()}`', 'Date.now'],
  ['return randomUUID()', 'randomUUID'],
  ['return require("node:crypto").randomUUID()', 'randomUUID'],
  ['const randomUUID = () => 1; return randomUUID() + Math.random()', 'Math.random'],
  ['return (0, crypto_1.randomBytes)(16)', 'randomBytes'],
])('finds the read in %s', (code, reads) => {
  expect(readsIn(code)).toEqual([reads]);
});

test.each([
  'throw new Error("do not use Date.now()")',
  'return `no Math.random() in $' + '{input}, nor new Date()`',
  'return /Date.now/.test(input)',
  'return [input.randomBytes, input.Date.now, input.performance.now, input.dueDate()]',
  'const randomUUID = () => state.next++; return randomUUID()',
  'const dice = seeded(input); return dice.randomInt(1, 7)',
  'return seeded(input).randomUUID()',
  'function randomUUID() {} return randomUUID()',
  'return [randomUUID(input), randomBytes(input, 16), new Date(input), new DateRange()]',
])('finds no read in %s', (code) => {
  expect(readsIn(code)).toEqual([]);
});

test('detects async commands', () => {
  const { commands } = machine({
    state: { count: 0 },
    commands: {
      waits: async (state) => void state.count++,
      counts: (state) => void state.count++,
    },
  });
  expect(asyncCommands({ commands })).toEqual(['waits']);
});
