/**
 * Stored logs of every release are replayed, so the rules must keep each branch for an old level.
 * Every behaviour that they ask for has a recorded log that fails without its old branch.
 */
import { expect, test } from 'vitest';
import { behavioursOfRules, hashesBefore, hashesIfForced, readLogs } from './replay.ts';

const logs = readLogs();

test('the rules ask for exactly the released behaviours that have a log; `npm run record-logs` records new ones', () => {
  expect(behavioursOfRules().sort()).toEqual(Object.keys(logs).sort());
});

test.each(behavioursOfRules())(
  'a log from before %s replays as in its release, but not with that forced on',
  (behaviour) => {
    const { entries, hash } = logs[behaviour]!;
    const log = entries.map((entry) => Buffer.from(entry, 'base64'));
    expect(hashesBefore(behaviour, log).at(-1)).toBe(hash);
    expect(hashesIfForced(behaviour, log).at(-1)).not.toBe(hash);
  },
);
