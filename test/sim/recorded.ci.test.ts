/** The recording that a failed run leaves for the replay page. */
import { describe, expect, it } from 'vitest';
import { machine } from '../../src/machine/definition.ts';
import { cell } from '../../src/machine/parts.ts';
import type { TypedGroup } from '../../src/member/groups/typed-group.ts';
import { Playback } from '../../src/recording/playback.ts';
import type { Recording } from '../../src/recording/recording.ts';
import { decodeRecording } from '../../src/recording/recording-text.ts';
import { Recorder } from '../../src/sim/record/recorder.ts';
import { playablePage } from '../../src/sim/report/playable.ts';
import { drawPlan } from '../../src/sim/run/plan.ts';
import { run, type Subject } from '../../src/sim/run/run.ts';
import { attempt, type FailureReport } from '../../src/sim/run/trial.ts';
import type { OwnQueries } from '../../src/sim/simulate.ts';
import { ownQueries, typedMachine } from '../../src/sim/simulate.ts';

const account = machine({
  state: { balance: cell(0) },
  commands: {
    pay({ balance }, amount: number): number {
      balance.value += amount;
      return balance.value;
    },
  },
  queries: { balance: ({ balance }) => balance.value },
});
type Account = typeof account;

const kind = typedMachine(account);
const check = (queries: OwnQueries<Account>): boolean => queries.balance() < 9;

/** Pays until the check fails. */
const subject = (): Subject<TypedGroup<Account>> => ({
  application: {
    group: 'simulated',
    open: kind.open,
    step: (group, { random }) => group.commands.pay(1 + random.below(3)),
  },
  fresh: kind.fresh,
  check: (group) => check(ownQueries(group)),
  describer: {
    ...kind.describer,
    fresh: kind.fresh,
    check: (alone) => check(ownQueries(kind.alone(alone))),
  },
});

async function failureWith(readPlayer: () => Promise<string | undefined>): Promise<FailureReport> {
  const plan = drawPlan(3, { members: 3, faultyMs: 3_000, faults: ['crash', 'pause'] });
  const how = { shrinkRunsMax: 1, replay: (seed: number) => `again </script> ${seed}`, readPlayer };
  const { failure } = await attempt(plan, subject, how);
  return failure!;
}

let first: Promise<FailureReport> | undefined;
/** Runs the failing simulation once for all tests, with a stub of the replay page's player. */
function played(): Promise<FailureReport> {
  first ??= failureWith(async () => player);
  return first;
}

const player = '<html><head><!--recording--></head><body>$& player</body></html>';

function recordingIn(html: string): Recording {
  const found = /<script type="application\/json" id="recording">(.*?)<\/script>/s.exec(html);
  return decodeRecording(found![1]!);
}

describe('a failed simulation', () => {
  it('produces a replay page with commands, results and states up to the failure', async () => {
    const failure = await played();
    expect(failure.html).toContain('<body>$& player</body>');
    expect(failure.html.match(/<\/script>/g)).toHaveLength(1);
    const recording = recordingIn(failure.html);
    expect(recording.repeat).toBe('again </script> 3');
    const playback = new Playback(recording.events);
    const end = playback.after(playback.length);
    expect([...end.members.keys()]).toEqual(['a', 'b', 'c']);
    const [leader] = [...end.members.values()].filter(({ role }) => role === 'leader');
    expect(leader!.commands.at(-1)!.command).toMatch(/^pay\(\d\)$/);
    expect(leader!.voters).toEqual(['a', 'b', 'c']);
    const violation = playback.story.find((line) => line.kind === 'violation')!;
    expect(violation.text).toMatch(/^After command #\d+ the check fails$/);
    const [, index] = /#(\d+)/.exec(violation.text)!;
    const states = [...playback.after(violation.event).members.values()].map(({ state }) => state);
    expect(states.some((state) => Number(/balance: (\d+)/.exec(state ?? '')?.[1]) >= 9)).toBe(true);
    expect(failure.text).toContain(`#${index}  pay(`);
    // Every received message was sent earlier, with some latency.
    const arrived = recording.events.filter(({ type }) => type === 'arrived');
    expect(arrived.length).toBeGreaterThan(10);
  });

  it('produces a static page instead if the replay player cannot be loaded', async () => {
    const { html, text } = await failureWith(() => Promise.reject(new Error('no such file')));
    expect(html).toContain('<svg');
    expect(text).toBe((await played()).text);
    expect(playablePage('<html>another page</html>', recordingIn((await played()).html))).toBe(
      undefined,
    );
  });

  it('behaves the same with and without recording', async () => {
    const plan = drawPlan(5, { members: 3, faultyMs: 6_000 });
    const { group } = subject().application;
    const recorder = new Recorder({ group, describer: {}, eventsMax: 100, untilViolation: false });
    const recorded = await run(plan, subject(), undefined, recorder);
    expect(recorded.digest).toBe((await run(plan, subject())).digest);
    // There are too many events, so the recording keeps the latest, after the state that preceded
    // them.
    const { events, omitted } = recorder.recording({ source: 'simulator', title: '' });
    expect(omitted).toBeGreaterThan(0);
    expect(events.length).toBeLessThan(250);
    expect(new Playback(events).after(events.length).members.size).toBeGreaterThan(2);
  });
});
