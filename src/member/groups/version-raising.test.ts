/** A member's announcement of its machine version is retried until it reaches the others. */
import { expect, test } from 'vitest';
import { QuorateError } from '../../base/errors.ts';
import { decodeEntry } from '../../machine/command-wire.ts';
import type { Logger } from '../../ports/logger.ts';
import { type RaisedGroup, type RaisingHost, VersionRaising } from './version-raising.ts';

/** A single-member group whose machine defines version 2 while `active` is the active version. */
function raised(failures: number, { leads = false, code = 'no-leader' } = {}) {
  const proposed: string[] = [];
  const warnings: string[] = [];
  const delays: number[] = [];
  const timers: (() => void)[] = [];
  const announced = new Map<number, number>();
  let left = failures;
  const machine = {
    definition: { version: 2, chain: [2, 1].map((version) => ({ version, prefill: true })) },
    activeVersion: 1,
    state: { definition: { state: { seats: 1 } } },
    outdatedUpTo: 0,
    announced: (member: number) => announced.get(member),
    tryVersion: () => undefined,
  };
  const group = {
    id: 5,
    name: 'book',
    machine,
    leadership: { isLeader: leads },
    status: () => {
      const none = { votersOutgoing: [], learners: [], learnersNext: [] };
      return { configuration: { voters: [1], ...none } };
    },
    async propose(bytes: Uint8Array) {
      const entry = decodeEntry(bytes);
      proposed.push(entry.type);
      if (left-- > 0) throw new QuorateError(code as 'no-leader', 'there is none');
      if (entry.type === 'announce') announced.set(entry.member, entry.version);
      if (entry.type === 'activate') machine.activeVersion = entry.version;
    },
  };
  const host = {
    id: 1,
    engine: { replica: () => ({}), has: () => true },
    logger: { warn: (_facts: object, text: string) => void warnings.push(text) } as Logger,
    after(delayMs: number, callback: () => void) {
      delays.push(delayMs);
      timers.push(callback);
      return () => void timers.splice(timers.indexOf(callback), 1);
    },
  };
  const raising = new VersionRaising(
    group as unknown as RaisedGroup,
    host as unknown as RaisingHost,
  );
  /** Runs pending microtasks and timers. */
  const goOn = async (): Promise<void> => {
    for (const timer of timers.splice(0)) timer();
    await new Promise(setImmediate);
  };
  return { raising, proposed, warnings, delays, timers, machine, goOn };
}

test("logs a failed proposal to announce the member's state machine version, and retries it with backoff until it succeeds", async () => {
  const { raising, proposed, warnings, delays, timers, goOn } = raised(3);
  raising.update();
  raising.update();
  for (let n = 0; n < 5; n++) await goOn();
  expect(proposed).toEqual(['announce', 'announce', 'announce', 'announce']);
  expect(warnings).toHaveLength(3);
  expect(warnings[0]).toMatch(/could not announce which machine version .* retrying/);
  // The first three delays are retries. The last is the wait before checking whether the leader has
  // activated the next version.
  expect(delays).toEqual([1000, 2000, 4000, 1000]);
  expect(timers).toEqual([]);
});

test('the leader activates the next state machine version, and retries that', async () => {
  const { raising, proposed, warnings, machine, goOn } = raised(2, { leads: true });
  raising.update();
  for (let n = 0; n < 5; n++) await goOn();
  expect(machine.activeVersion).toBe(2);
  expect(proposed.at(-1)).toBe('activate');
  expect(warnings).toHaveLength(2);
});

test('the leader does not activate a state machine version that is missing from its own chain of versions', async () => {
  const { raising, proposed, machine, goOn } = raised(0, { leads: true });
  machine.definition.chain = [3, 1].map((version) => ({ version, prefill: true }));
  raising.update();
  for (let n = 0; n < 3; n++) await goOn();
  expect(proposed).toEqual(['announce']);
  expect(machine.activeVersion).toBe(1);
});

test('logs no warning when the version proposal fails because the member is closing', async () => {
  const { raising, warnings, timers, goOn } = raised(1, { code: 'closing' });
  raising.update();
  await goOn();
  expect([warnings, timers.length]).toEqual([[], 1]);
});

test('stops retrying the version proposal once the Raft group has closed', async () => {
  const { raising, proposed, timers, goOn } = raised(1);
  raising.update();
  await goOn();
  expect(timers).toHaveLength(1);
  raising.end();
  await goOn();
  expect([proposed, timers]).toEqual([['announce'], []]);
});
