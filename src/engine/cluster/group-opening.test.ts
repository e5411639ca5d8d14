import { describe, expect, test } from 'vitest';
import { QuorateError } from '../../base/errors.ts';
import type { Context } from '../context.ts';
import type { OpenGroup } from '../event.ts';
import type { Outcome } from '../group/machine.ts';
import { GroupOpening, type OpeningParts } from './group-opening.ts';

type Done = (outcome: Outcome) => void;

/** A fake engine context, with just enough to find or create a group. */
class Around {
  readonly answers: Outcome[] = [];
  readonly proposed: string[] = [];
  /**
   * Callbacks waiting for the system group, the Raft group that holds cluster metadata, to catch
   * up.
   */
  readonly waiting: Done[] = [];
  readonly system = { configuration: { voters: [1, 2] } };
  readonly log = { checkRoom: () => undefined };
  nowMs = 0;
  readonly opening = new GroupOpening(
    this as unknown as Context,
    { system: { groupNamed: () => undefined } } as unknown as OpeningParts,
  );

  open(): void {
    const request = { type: 'open-group', name: 'j', ticket: 1, deadlineMs: 1000 };
    this.opening.open(request as OpenGroup);
  }

  catchUp(done: Done): void {
    this.waiting.push(done);
  }

  propose(command: Uint8Array): void {
    this.proposed.push(new TextDecoder().decode(command));
  }

  answer(_ticket: number, outcome: Outcome): void {
    this.answers.push(outcome);
  }

  caughtUp(outcome: Outcome): void {
    for (const done of this.waiting.splice(0)) done(outcome);
  }
}

const failed = (code: 'no-leader' | 'timeout'): Outcome => ({
  ok: false,
  error: new QuorateError(code, 'so it goes'),
});

describe('opening a group that does not exist yet', () => {
  test("waits until this member has caught up, and then creates the group with the cluster's current voters", () => {
    const around = new Around();
    around.open();
    expect(around.proposed).toEqual([]);
    around.system.configuration.voters = [1, 2, 3];
    around.caughtUp({ ok: true, value: 7 });
    expect(around.proposed).toEqual([expect.stringMatching(/\[1,2,3\]/)]);
  });

  test('retries until the deadline', () => {
    const around = new Around();
    around.open();
    around.caughtUp(failed('no-leader'));
    // The retry waits for a tick, because an immediate one would fail again.
    expect([around.waiting.length, around.answers.length]).toEqual([0, 0]);
    around.opening.tick();
    expect([around.waiting.length, around.answers.length]).toEqual([1, 0]);
    around.nowMs = 1000;
    around.caughtUp(failed('timeout'));
    expect(around.waiting).toEqual([]);
    expect(around.answers).toMatchObject([{ ok: false, error: { code: 'timeout' } }]);
    expect(around.proposed).toEqual([]);
  });
});
