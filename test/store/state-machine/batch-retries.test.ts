/** Which retried, late and pipelined batches run, and how long their results are kept. */
import { expect, it } from 'vitest';
import { encodeMessage, messageKinds } from '../../../src/primitives/native/protocol.ts';
import { pushItem } from '../../../src/primitives/queue/push-item.ts';
import { body, dayMs, RuleRig } from '../support/rule-rig.ts';

class Rig extends RuleRig {
  readonly startMs = this.nowMs;

  /** Sends a batch of one push. Returns its results, or undefined if the batch was refused. */
  send(sequence: number, fields: object = {}) {
    const calls = [[pushItem.name, { queue: 'q', id: `i${sequence}`, chosen: true }, 1]];
    const header = { client: 'x', sequence, sinceMs: this.startMs, calls, ...fields };
    const batch = encodeMessage(messageKinds.commands, JSON.stringify(header), [body]);
    const command = {
      type: 'store',
      action: 'commands',
      nowMs: this.nowMs,
      space: 0,
      batch,
    } as const;
    return this.machine.store.apply(command, undefined, this.features)?.results;
  }
}

it.each([
  ['ten minutes old', -600_000],
  ['a day ahead', dayMs],
])("a client's first batch runs only if it is at most %s", (_, offsetMs) => {
  const t = new Rig();
  expect(t.send(1, { sinceMs: t.nowMs + offsetMs + Math.sign(offsetMs) })).toBeUndefined();
  expect(t.send(1, { sinceMs: t.nowMs + offsetMs })).toHaveLength(1);
});

it("an old batch runs when the client's saved results prove that it is new", () => {
  const t = new Rig();
  t.send(1);
  expect(t.send(2, { sinceMs: 0 })).toHaveLength(1);
});

it('without the feature store-guards, an old batch never runs and a batch from the future does', () => {
  const t = new Rig('release-0.4');
  expect(t.send(1, { sinceMs: t.nowMs + 2 * dayMs })).toHaveLength(1);
  expect(t.send(2, { sinceMs: 0 })).toBeUndefined();
});

it('a pipelined batch runs only directly after its predecessor', () => {
  const t = new Rig();
  expect(t.send(2, { unacknowledged: 1 })).toEqual([]);
  t.send(1);
  expect(t.send(3, { unacknowledged: 2 })).toEqual([]);
  expect(t.send(2, { unacknowledged: 1 })).toHaveLength(1);
});

it('a retry gets the results of a batch in flight, but not of an acknowledged one', () => {
  const t = new Rig();
  t.send(1);
  const sendRest = () => [2, 3, 4].map((at) => t.send(at, { unacknowledged: Math.min(2, at - 1) }));
  const results = sendRest();
  expect(results.map((each) => each?.length)).toEqual([1, 1, 1]);
  expect(sendRest()).toEqual(results);
  expect(t.send(1)).toBeUndefined();
});

it("a client's results are kept for ten minutes after the latest date of its batches in flight", () => {
  const t = new Rig();
  t.send(1, { sinceMs: t.nowMs + 1_000 });
  t.send(2, { unacknowledged: 1 });
  const clientsAfter = (durationMs: number, client: string) => {
    t.pass(durationMs);
    t.send(1, { client, sinceMs: t.nowMs });
    t.pass(0);
    return t.records('#client/').map((key) => key.at(-1));
  };
  expect(clientsAfter(601_000, 'v')).toEqual(['v', 'x']);
  expect(clientsAfter(1, 'w')).toEqual(['v', 'w']);
});
