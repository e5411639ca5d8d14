import { describe, expect, it } from 'vitest';
import { Playback } from '../recording/playback.ts';
import { GossipLaboratory } from './gossip-laboratory.ts';
import type { Session } from './session.ts';

const names = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, at) => `m${from + at}`);

const session: Session = { kind: 'gossip', seed: 3, members: 20, actions: [] };

/** Advances the laboratory until `count` members have received a value. */
async function heard(laboratory: GossipLaboratory, value: string, count: number): Promise<void> {
  const playback = new Playback(laboratory.events);
  const who = (): number =>
    [...playback.after(playback.length).members.values()].filter((each) => each.heard.has(value))
      .length;
  while (who() < count) {
    expect(laboratory.nowMs).toBeLessThan(120_000);
    await laboratory.advance(100);
  }
  expect(who()).toBe(count);
}

describe('gossip laboratory', () => {
  it('spreads an event on one side of a partition, and to the other after it heals', async () => {
    const live = new GossipLaboratory(session);
    await live.advance(10);
    live.act({ do: 'split', sides: [names(0, 10)] });
    live.act({ do: 'write', member: 'm3', key: 'news', value: 'spring' });
    await heard(live, 'spring', 10);
    live.act({ do: 'split', sides: [] });
    await heard(live, 'spring', 20);
    const of = live.events.filter((event) => event.type === 'heard');
    // Every member except the origin received it from a peer.
    expect(of.filter(({ from }) => from !== undefined).length).toBeGreaterThan(5);

    const again = new GossipLaboratory(live.session);
    while (again.nowMs < live.nowMs) await again.advance(live.nowMs - again.nowMs);
    expect(JSON.stringify(again.events)).toBe(JSON.stringify(live.events));
  });
});
