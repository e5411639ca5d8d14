/** The same generated programs run on the last two releases and on this build, each with its own level active. */
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { expect, it, type TestContext } from 'vitest';
import * as current from '../../src/store.ts';
import { sized } from '../soak/sized.ts';
import { interpret, type Line, type StoreModule } from './generated/interpreter.ts';
import { generate, type Program, subjects } from './generated/programs.ts';
import { releasedCheckout } from './released.ts';

const commits = { '0.6': 'c5ea54b4', '0.7': '01d60b18' } as const;
type Older = keyof typeof commits;
const seeds = Array.from({ length: sized({ short: 12, full: 200 }) }, (_, at) => at + 1);

async function load(context: TestContext, release: Older): Promise<StoreModule> {
  const checkout = await releasedCheckout(context, commits[release]);
  return import(pathToFileURL(path.join(checkout, 'dist/src/store.js')).href);
}

/** Every result of 0.6 that later releases have corrected. `hide` removes it from a line, on both sides. */
const corrections: { reason: string; hide(line: Line, program: Program): object | undefined }[] = [
  {
    reason: 'Events that a run left unread were lost. They now pass to the next run.',
    hide: (line) => (line.what === 'handled' ? { passedOn: undefined } : undefined),
  },
  {
    reason: 'Retention deleted a completed run with unread events. It now spares it.',
    hide({ outcome }) {
      const { state, hasLeftOver } = Object(outcome);
      const isSpared = hasLeftOver && state === 'completed';
      return isSpared ? { outcome: { ...Object(outcome), state: undefined } } : undefined;
    },
  },
  {
    reason: 'The next send deleted a failed run. It now stays under another id, within keepFailed.',
    hide({ what, outcome }, { subject, options }) {
      const { count = Infinity, ageMs } = Object(options.keepFailed);
      const isKept = ageMs === undefined && Object(outcome).moved <= count;
      const applies = subject === 'events' && what === 'end' && isKept;
      return applies ? { outcome: { ...Object(outcome), moved: 0 } } : undefined;
    },
  },
];

function corrected(lines: Line[], program: Program): Line[] {
  const hidden = lines.map((line) => ({ ...line }));
  for (const { hide } of corrections)
    for (const line of hidden) Object.assign(line, hide(line, program));
  return JSON.parse(JSON.stringify(hidden));
}

const usesTransaction = ({ subject, form }: Program) =>
  subject === 'events' && form === 'transaction';

/** Machines, successors and `sendOrStart()` came with 0.7. Its transaction has the three faults that the last test shows. */
const references = (program: Program): Older[] => {
  if (usesTransaction(program)) return ['0.6'];
  return ['machines', 'events', 'successors'].includes(program.subject) ? ['0.7'] : ['0.6', '0.7'];
};

it.for(subjects)('programs with %s have the results of 0.6 and 0.7', async (subject, context) => {
  const actions = new Set<string>();
  // An open machine keeps timers, so its days cost ten times as much.
  for (const seed of subject === 'machines' ? seeds.slice(0, seeds.length / 3) : seeds) {
    const program = generate(subject, seed);
    const lines = await interpret(current, program);
    for (const { what } of lines) actions.add(what);
    for (const release of references(program)) {
      const released = await interpret(await load(context, release), program);
      const compared = (each: Line[]) => (release === '0.6' ? corrected(each, program) : each);
      expect(compared(lines), `seed ${seed} beside ${release}`).toEqual(compared(released));
    }
    const errors = lines.map(({ outcome }) => String(Object(outcome).error));
    expect(errors.filter((error) => /invalid|TypeError/.test(error))).toEqual([]);
  }
  expect(actions.size).toBeGreaterThan(6);
});

it("control: the programs find 0.7's three faults in the send-or-start transaction", async (context) => {
  const [older, faulty] = [await load(context, '0.6'), await load(context, '0.7')];
  const faults = new Set<string>();
  for (let seed = 1; seed <= 60 && faults.size < 3; seed++) {
    const program = generate('events', seed);
    if (!usesTransaction(program)) continue;
    const wanted = corrected(await interpret(older, program), program);
    const lines = corrected(await interpret(faulty, program), program);
    const line = lines.find((each, at) => !isDeepStrictEqual(each, wanted[at]));
    const { error, state, moved } = Object(line?.outcome);
    if (line?.what === 'handled') faults.add('a cancelled event is handled');
    else if (error === 'step-limit') faults.add('unread events reject a send');
    else if (state === 'failed' || moved > 0) faults.add('keepFailed is ignored');
  }
  expect([...faults].sort()).toEqual([
    'a cancelled event is handled',
    'keepFailed is ignored',
    'unread events reject a send',
  ]);
});
