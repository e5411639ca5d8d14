import { describe, expect, it } from 'vitest';
import { Playback } from '../recording/playback.ts';
import { decodeRecording, encodeRecording } from '../recording/recording-text.ts';
import { RaftLaboratory } from './raft-laboratory.ts';
import type { Act, Session } from './session.ts';

const session: Session = { kind: 'raft', seed: 7, members: 3, actions: [] };

async function runTo(laboratory: RaftLaboratory, endMs: number, pieceMs: number): Promise<void> {
  while (laboratory.nowMs < endMs) {
    await laboratory.advance(Math.min(pieceMs, endMs - laboratory.nowMs));
  }
}

/** Advances the laboratory until the recorded events satisfy a condition. */
async function until(
  laboratory: RaftLaboratory,
  condition: (playback: Playback) => boolean,
): Promise<Playback> {
  const playback = new Playback(laboratory.events);
  while (!condition(playback)) {
    expect(laboratory.nowMs).toBeLessThan(60_000);
    await laboratory.advance(100);
  }
  return playback;
}

const leaderIn = (playback: Playback): string | undefined =>
  [...playback.after(playback.length).members.values()].find(({ role }) => role === 'leader')?.name;

describe('Raft laboratory', () => {
  it("replaying a session's actions produces identical events, whatever the size of the simulation's time steps", async () => {
    const live = new RaftLaboratory(session);
    const acts: readonly Act[] = [
      { do: 'write', member: 'b', key: 'x', value: '1' },
      { do: 'kill', member: 'c' },
      { do: 'cut', from: 'a', to: 'b' },
      { do: 'mend', from: 'a', to: 'b' },
      { do: 'start', member: 'c' },
      { do: 'kill', member: 'nobody' },
    ];
    await runTo(live, 3_900, 7);
    for (const act of acts) {
      live.act(act);
      await runTo(live, live.nowMs + 400, 7);
    }
    const again = new RaftLaboratory(live.session);
    await runTo(again, live.nowMs, 1_000);
    expect(JSON.stringify(again.events)).toBe(JSON.stringify(live.events));
    expect(again.session).toEqual(live.session);
    expect(decodeRecording(encodeRecording(live.recording())).events).toEqual(live.events);
  });

  it('elects a new leader that has the written data when the leader is killed', async () => {
    const laboratory = new RaftLaboratory(session);
    const first = leaderIn(await until(laboratory, (played) => leaderIn(played) !== undefined))!;
    const other = ['a', 'b', 'c'].find((name) => name !== first)!;
    laboratory.act({ do: 'write', member: other, key: 'x', value: '1' });
    await until(laboratory, ({ story }) => story.some(({ text }) => text.includes('has written')));
    laboratory.act({ do: 'kill', member: first });
    const played = await until(laboratory, (playback) => {
      const leader = leaderIn(playback);
      return leader !== undefined && leader !== first;
    });
    const { members } = played.after(played.length);
    expect(members.get(first)).toMatchObject({ process: 'down', role: undefined });
    expect(members.get(leaderIn(played)!)!.log.entries.map(({ text }) => text)).toContain(
      'write({ key: "x", value: "1" })',
    );
  });

  it('records member and link faults, and lost messages', async () => {
    const laboratory = new RaftLaboratory(session);
    const leader = leaderIn(await until(laboratory, (played) => leaderIn(played) !== undefined))!;
    const [one, other] = ['a', 'b', 'c'].filter((name) => name !== leader) as [string, string];
    laboratory.act({ do: 'cut', from: leader, to: one });
    laboratory.act({ do: 'slow', from: leader, to: other });
    const played = await until(laboratory, ({ length }) =>
      laboratory.events.slice(0, length).some(({ type }) => type === 'lost'),
    );
    const { links } = played.after(played.length);
    expect([...links.values()].map(({ state }) => state).sort()).toEqual([
      ...['cut', 'cut', 'slow', 'slow'],
    ]);
    laboratory.act({ do: 'split', sides: [] });
    laboratory.act({ do: 'mend', from: leader, to: other });
    laboratory.act({ do: 'pause', member: one });
    laboratory.act({ do: 'wipe', member: other });
    const { links: none, members } = played.after(played.length);
    expect(none.size).toBe(0);
    expect(members.get(one)!.process).toBe('paused');
    expect(members.get(other)).toMatchObject({ process: 'wiped', term: 0, log: { entries: [] } });
  });

  it('adds a member as a learner before it votes', async () => {
    const laboratory = new RaftLaboratory(session);
    await until(laboratory, (played) => leaderIn(played) !== undefined);
    laboratory.act({ do: 'add' });
    const played = await until(laboratory, ({ story }) =>
      story.some(({ text }) => text === 'd votes'),
    );
    const roles = laboratory.events.flatMap((event) =>
      event.type === 'replica' && event.member === 'd' ? (event.role ?? []) : [],
    );
    expect(roles).toContain('learner');
    expect(played.after(played.length).members.get('d')!.voters).toEqual(['a', 'b', 'c', 'd']);
  });
});
