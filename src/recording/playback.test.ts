import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { lastPart } from './last-part.ts';
import { linkKey, type Moment } from './moment.ts';
import { Playback } from './playback.ts';
import type { Fact, Recorded, Recording } from './recording.ts';

/** Events one millisecond apart. */
const each = (...facts: readonly Fact[]): Recorded[] =>
  facts.map((fact, at) => ({ ...fact, atMs: at }));

const member = fc.constantFrom('a', 'b', 'c');
const text = fc.constantFrom('x', 'y', 'z');
const fact: fc.Arbitrary<Fact> = fc.oneof(
  fc.record({
    type: fc.constant('process' as const),
    member,
    state: fc.constantFrom('running' as const, 'down' as const, 'wiped' as const),
  }),
  fc.record({ type: fc.constant('replica' as const), member, term: fc.nat(9) }),
  fc.record({
    type: fc.constant('entries' as const),
    member,
    from: fc.integer({ min: 1, max: 60 }),
    entries: fc.array(fc.record({ term: fc.nat(9), text }), { maxLength: 5 }),
  }),
  fc.record({
    type: fc.constant('applied' as const),
    member,
    index: fc.nat(60),
    command: text,
    answer: text,
    state: text,
  }),
  fc.record({
    type: fc.constant('link' as const),
    from: member,
    to: member,
    state: fc.constantFrom('whole' as const, 'cut' as const),
  }),
  fc.record({ type: fc.constant('split' as const), sides: fc.array(fc.tuple(member)) }),
  fc.record({ type: fc.constant('heard' as const), member, value: text }),
);

/** The visible part of a state. */
const seen = ({ members, links, sides }: Moment): unknown => ({
  members: [...members].sort(([a], [b]) => (a < b ? -1 : 1)),
  links: [...links.keys()].sort(),
  sides,
});

describe('playing a recording', () => {
  it('returns the state of the members after each event', () => {
    const playback = new Playback(
      each(
        { type: 'process', member: 'a', state: 'running' },
        { type: 'replica', member: 'a', role: 'leader', term: 3, vote: 'a', leader: 'a' },
        {
          type: 'entries',
          member: 'a',
          from: 7,
          entries: [
            { term: 3, text: 'one' },
            { term: 3, text: 'two' },
          ],
        },
        { type: 'entries', member: 'a', from: 8, entries: [{ term: 4, text: 'other' }] },
        { type: 'applied', member: 'a', index: 7, command: 'one', answer: '1', state: 'n: 1' },
        { type: 'link', from: 'a', to: 'b', state: 'cut' },
        { type: 'process', member: 'a', state: 'down' },
      ),
    );
    expect(playback.after(2).members.get('a')).toMatchObject({ role: 'leader', term: 3 });
    expect(playback.after(4).members.get('a')!.log).toEqual({
      first: 7,
      entries: [
        { term: 3, text: 'one' },
        { term: 4, text: 'other' },
      ],
    });
    const last = playback.after(99);
    expect(last).toMatchObject({ count: 7, atMs: 6 });
    expect(last.links.get(linkKey('a', 'b'))?.state).toBe('cut');
    expect(last.members.get('a')).toMatchObject({
      process: 'down',
      role: undefined,
      term: 3,
      vote: 'a',
      applied: 7,
      state: 'n: 1',
      commands: [{ index: 7, command: 'one', answer: '1' }],
    });
    expect(playback.after(0).members.size).toBe(0);
  });

  it('reports the progress of messages, including lost ones', () => {
    const sent = { type: 'sent', from: 'a', to: 'b', kind: 'append', text: '' } as const;
    const events: Recorded[] = [
      { ...sent, message: 1, atMs: 10 },
      { ...sent, message: 2, atMs: 10 },
      { type: 'arrived', message: 1, atMs: 20 },
      { type: 'lost', message: 2, atMs: 30 },
    ];
    const playback = new Playback(events);
    expect(playback.countAt(9.9)).toBe(0);
    expect(playback.countAt(10)).toBe(2);
    const moment = playback.after(playback.countAt(15));
    expect(playback.messages(moment, 15)).toMatchObject([
      { message: 1, fraction: 0.5, wayMs: 10, lost: false },
      { message: 2, fraction: 0.25, lost: true },
    ]);
    // Events added during playback are played too, even a message not yet delivered or lost.
    events.push(
      { ...sent, message: 3, atMs: 40 },
      { type: 'said', kind: 'client', text: 'x', atMs: 50 },
    );
    const [growing] = playback.messages(playback.after(6), 50);
    expect(growing!.fraction).toBeGreaterThan(0);
    expect(growing!.fraction).toBeLessThan(1);
    expect(playback.story).toMatchObject([{ text: 'x', event: 6 }]);
  });

  it('gives the same state when seeking from cached checkpoints as when playing from the start', async () => {
    const events = await fc.sample(fact, { numRuns: 1_000, seed: 5 });
    const recorded = each(...events);
    const whole = new Playback(recorded);
    for (const count of [1_000, 3, 257, 256, 255, 700]) {
      expect(seen(whole.after(count))).toEqual(
        seen(new Playback(recorded.slice(0, count)).after(count)),
      );
    }
  });

  it('gives the same final state when the recording is cut to its last events', async () => {
    await fc.assert(
      fc.property(
        fc.array(fact, { maxLength: 60 }),
        fc.integer({ min: 1, max: 60 }),
        (facts, max) => {
          const events = each(...facts);
          const head = {
            format: 'quorate-recording',
            version: 1,
            source: 'members',
            title: '',
          } as const;
          const recording: Recording = { ...head, events };
          const part = lastPart(recording, max);
          expect(part.omitted ?? 0).toBe(Math.max(0, events.length - max));
          const [all, rest] = [recording, part].map((one) => new Playback(one.events));
          expect(seen(rest!.after(rest!.length))).toEqual(seen(all!.after(all!.length)));
        },
      ),
    );
  });
});
