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
    { command: 'now', reads: 'Date.now', instead: 'time' },
    { command: 'date', reads: 'new Date()', instead: 'time' },
    { command: 'both', reads: 'performance.now', instead: 'time' },
    { command: 'both', reads: 'randomUUID', instead: 'random' },
  ]);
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
