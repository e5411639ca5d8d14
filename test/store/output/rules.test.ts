/** The rules of an output, one log entry at a time, with every record read back from storage. */
import { expect, it } from 'vitest';
import { spaceLevels } from '../../../src/primitives/native/machine-view.ts';
import { appendOutput, openOutput, readOutput } from '../../../src/primitives/output/rules.ts';
import { configureQueue } from '../../../src/primitives/queue/manage.ts';
import { completeItem, releaseItem } from '../../../src/primitives/queue/work.ts';
import type { AnyRule } from '../../../src/primitives/view.ts';
import { recordStep } from '../../../src/primitives/workflow/steps.ts';
import { numbers } from '../support/rig.ts';
import { noRetention, RuleRig, throws } from '../support/rule-rig.ts';

function writing(t = new RuleRig()) {
  t.push('a');
  let held = t.hold();
  let appends = 0;
  const argsOf = (runs: [string, number[]][], voids: string[] = []) => ({
    ...held,
    claim: { ...held.claim, appends },
    voids,
    runs,
  });
  return Object.assign(t, {
    argsOf,
    held: () => held,
    append(writer: string, lengths: number[], voids: string[] = []): number {
      const body = new Uint8Array(lengths.reduce((a, b) => a + b));
      const bytes = t.run(appendOutput, argsOf([[writer, lengths]], voids), body);
      appends++;
      return bytes;
    },
    restart(): void {
      t.run(releaseItem, { ...held, delayMs: 0 });
      [held, appends] = [t.hold(), 0];
    },
    read: (mark = '0', position = 0) => t.run(readOutput, { queue: 'q', id: 'a', mark, position }),
  });
}

it('skips a repeated append, and takes none from an earlier claim', () => {
  const t = writing();
  const args = t.argsOf([['handler', [1]]]);
  for (const _ of numbers(2)) expect(t.run(appendOutput, args, Uint8Array.of(7))).toBe(1);
  expect(t.read()!.runs).toEqual([['handler', 0, [1]]]);
  t.restart();
  throws(() => t.run(appendOutput, args, Uint8Array.of(7)), 'lock-lost');
  expect(t.read()).toBeNull();
});

it('stops halfway through the margin of a full store, where voiding and completing still work', () => {
  const t = writing();
  t.space = spaceLevels.full;
  t.append('a/0', [10]);
  t.space = spaceLevels.tight;
  throws(() => t.append('a/0', [10]), 'no-space');
  t.run(recordStep, { ...t.held(), step: { kind: 'step', name: 'b', occurrence: 0 } });
  t.space = spaceLevels.exhausted;
  throws(() => t.append('a/0', [10]), 'no-space');
  expect(t.run(appendOutput, t.argsOf([], ['a/0']), new Uint8Array())).toBe(0);
  expect(t.run(completeItem, t.held())).toBe(true);
});

it('does not count voided chunks towards the limit, and voids 16 MiB in one entry', () => {
  const t = writing();
  t.keepsCaches = true;
  for (const _ of numbers(4)) t.append('a/0', Array(1_024).fill(4_096));
  throws(() => t.append('b/0', [1]), 'output-too-large');
  expect(t.append('b/0', [1], ['a/0'])).toBe(1);
  expect(t.records('#output-page/')).toHaveLength(1);
});

it('limits empty chunks too', () => {
  const t = writing();
  throws(() => t.append('a/0', Array(2 ** 22).fill(0)), 'output-too-large', 'small chunks');
});

it('starts over from a cursor whose epoch it no longer has', () => {
  const t = writing();
  t.append('handler', [1]);
  const { mark } = t.read()!;
  for (const at of numbers(256)) {
    expect(t.read(mark, 1)?.restarts ?? false).toBe(false);
    t.append(`s/${at + 1}`, [1], at === 0 ? ['handler'] : [`s/${at}`]);
  }
  expect(t.read(mark, 1)).toMatchObject({ restarts: true, runs: [['s/256', 256, [1]]] });
});

it('needs the permissions of the queue', () => {
  const checksOf = (rule: AnyRule) => {
    const checks: string[] = [];
    const authorize = (...check: string[]) => void checks.push(check.join(' '));
    const view = { native: false, checksAccess: true, has: () => true, authorize };
    throws(() => rule.run(view as never, { queue: 'q' }, []), 'native-store-required');
    return checks;
  };
  const [read, write] = ['read', 'write'].map(
    (each) => `${each} quorate/queue/q/ quorate/queue/q0`,
  );
  expect([readOutput, openOutput, appendOutput].map(checksOf)).toEqual([
    [read],
    [read],
    [read, write],
  ]);
});

it('rejects all that concerns an output below its level, as release 0.8 does', () => {
  const t = writing(new RuleRig('release-0.9'));
  throws(() => t.append('handler', [1]), 'unknown-command');
  const { queue, claim } = t.argsOf([]);
  throws(() => t.run(completeItem, { queue, claim }), 'malformed-message');
  const settings = { keepOutput: noRetention };
  throws(() => t.run(configureQueue, { queue, settings }), 'malformed-message');
  t.run(completeItem, t.held());
  expect(t.records('#output')).toEqual([]);
});
