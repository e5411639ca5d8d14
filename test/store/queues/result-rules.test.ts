/**
 * Tickets are records that keep an item's outcome for `result()`. Tests which callers share one,
 * and how long it lasts.
 */

import { describe, expect, it, vi } from 'vitest';
import { hasRelease } from '../../../src/base/features.ts';
import { awaitItems, stopAwaiting } from '../../../src/primitives/queue/awaiting.ts';
import { itemOutcomes } from '../../../src/primitives/queue/inspect.ts';
import { cancelItem, configureQueue } from '../../../src/primitives/queue/manage.ts';
import { completeItem, failItem } from '../../../src/primitives/queue/work.ts';
import { numbers } from '../support/rig.ts';
import { noRetention, policy, RuleRig, throws } from '../support/rule-rig.ts';

const queue = 'q';

/** A queue without retention. */
class Rig extends RuleRig {
  constructor(...inactive: ConstructorParameters<typeof RuleRig>) {
    super(...inactive);
    const settings = { keepCompleted: noRetention, keepFailed: noRetention };
    this.run(configureQueue, { queue, settings });
  }

  ticket = (id = 'a') => this.run(awaitItems, { queue, ids: [id] })[0]!;
  leave = (ticket: number) => this.run(stopAwaiting, { queue, tickets: [ticket] });
  complete = (result = '1', held = this.hold()) => this.run(completeItem, { ...held, result });
  outcome = (ticket: number) =>
    this.run(itemOutcomes, { queue, ids: ['a'], tickets: [ticket] }).outcomes[0];
  kept = () => [...this.records('#ticket/'), ...this.records('#outcome/')].length;
}

describe("the record that keeps a removed item's outcome for callers waiting in result()", () => {
  it('is shared by all callers awaiting the item, and deleted when the last one releases it', () => {
    const t = new Rig();
    t.push('a');
    const [ticket, same] = [t.ticket(), t.ticket()];
    expect([same, t.ticket('unknown'), t.outcome(ticket)]).toEqual([ticket, 0, undefined]);
    t.complete();
    t.leave(ticket);
    expect(t.outcome(ticket)).toEqual({ id: 'a', ticket, state: 'completed', result: '1' });
    for (const _ of numbers(2)) t.leave(ticket);
    expect([t.kept(), t.machine.store.nextTimerMs]).toEqual([0, undefined]);
  });

  it('is recreated with a new id when a caller waits again, and stores no outcome if every caller has stopped waiting', () => {
    const t = new Rig();
    t.push('a');
    const first = t.ticket();
    t.leave(first);
    const second = t.ticket();
    t.leave(second);
    t.complete();
    expect([second > first, t.kept()]).toEqual([true, 0]);
  });

  it('keeps the error of a failed item for ten minutes', () => {
    const t = new Rig();
    t.push('a');
    const ticket = t.ticket();
    const failure = { error: 'bad', stack: 'at', errorDetails: '{"code":1}' };
    t.run(failItem, { ...t.hold(), policy, permanent: true, ...failure });
    t.pass(599_999);
    expect(t.outcome(ticket)).toEqual({ id: 'a', ticket, state: 'failed', ...failure });
    t.pass(1);
    expect([t.outcome(ticket), t.kept()]).toEqual([{ id: 'a', ticket }, 0]);
  });

  it('is kept for ten more minutes after cluster downtime, unlike an outcome that nobody awaits', () => {
    const t = new Rig();
    for (const id of 'ab') t.push(id);
    t.ticket();
    for (const _ of 'ab') t.complete();
    expect(t.kept()).toBe(2);
    t.stop(3_600_000);
    t.pass(599_999);
    expect(t.kept()).toBe(1);
    t.pass(1);
    expect(t.kept()).toBe(0);
  });

  it('gets the newest replacement\'s outcome if the caller began waiting after `ifExists: "replace"` was pushed on the running item', () => {
    const t = new Rig();
    t.push('a');
    const own = t.ticket();
    const held = t.hold();
    t.push('a', { ifExists: 'replace' });
    const next = t.ticket();
    t.push('a', { ifExists: 'replace' });
    t.complete('1', held);
    expect([t.outcome(own)?.result, t.outcome(next)]).toEqual(['1', undefined]);
    t.complete('2');
    expect([t.outcome(own)?.result, t.outcome(next)?.result]).toEqual(['1', '2']);
  });

  it('reports an item that waits to replace a running item as cancelled when their shared id is cancelled', () => {
    const t = new Rig();
    t.push('a');
    t.hold();
    t.push('a', { ifExists: 'replace' });
    const ticket = t.ticket();
    t.run(cancelItem, { queue, id: 'a' });
    expect([t.outcome(ticket)?.state, t.records('#successor/')]).toEqual(['cancelled', []]);
  });

  it("gets the replacement's outcome when a running item that has a replacement queued fails, for up to eight records per item id", () => {
    const t = new Rig();
    t.push('a');
    const tickets = [t.ticket()];
    for (const _ of numbers(9)) {
      const held = t.hold();
      t.push('a', { ifExists: 'replace' });
      tickets.push(t.ticket());
      t.run(failItem, { ...held, policy, error: 'bad' });
    }
    expect([t.ticket(), t.kept()]).toEqual([tickets.at(-1), 8]);
    t.complete();
    expect(tickets.map((ticket) => t.outcome(ticket)?.result).join('')).toBe('11111111');
  });

  it('can be created for at most 250 items per call, and for fewer if the items are large', () => {
    const t = new Rig();
    expect(t.run(awaitItems, { queue, ids: Array(250).fill('a') })).toHaveLength(250);
    throws(() => t.run(awaitItems, { queue, ids: Array(251).fill('a') }), 'malformed-message');
    throws(() => t.run(stopAwaiting, { queue, tickets: [-1] }), 'malformed-message');
    t.push('a', {}, new Uint8Array(2 ** 20));
    expect(t.run(awaitItems, { queue, ids: Array(20).fill('a') })).toHaveLength(8);
  });
});

describe('the outcome of a finished item that its queue does not retain, and that no result() call awaits yet', () => {
  it.each([
    [30_000, 999, true],
    [30_001, 0, false],
    [0, 1_000, false],
  ])(
    'is kept briefly only for short items (item took %i ms, requested %i ms after its end, available: %s)',
    (tookMs, laterMs, isThere) => {
      const t = new Rig();
      t.push('a');
      t.pass(tookMs);
      t.complete();
      t.pass(laterMs);
      const ticket = t.ticket();
      t.pass(5_000);
      expect([t.outcome(ticket)?.result, t.kept()]).toEqual(isThere ? ['1', 1] : [undefined, 0]);
    },
  );

  it('is deleted, along with its expiry timer, when an item with the same id is pushed', () => {
    const t = new Rig();
    t.push('a');
    t.complete();
    t.push('a');
    expect([t.kept(), t.machine.store.nextTimerMs]).toEqual([0, undefined]);
  });

  it('is not stored when the store is full or members are too old, and needs no separate record if the queue retains the item', () => {
    for (const t of [new Rig(), new Rig('release-0.4'), new RuleRig()]) {
      t.push('a');
      t.space = t instanceof Rig && hasRelease(t.features, 'release-0.4') ? 1 : 0;
      t.run(completeItem, t.hold());
      expect(t.records('#outcome/')).toEqual([]);
    }
  });
});

it('a response with item outcomes is cut off after 1 MiB, and then omits the count of finished items', () => {
  const t = new RuleRig();
  t.push('a');
  t.run(completeItem, { ...t.hold(), result: 'x'.repeat(2 ** 18 - 1) });
  const read = (count: number) => {
    const { outcomes, finished } = t.run(itemOutcomes, { queue, ids: Array(count).fill('a') });
    return [outcomes.length, finished];
  };
  expect([read(5), read(6)]).toEqual([
    [5, 1],
    [5, null],
  ]);
});

describe('a query for the outcomes of large items', () => {
  const ids = [...'abcdefghij'];
  function awaited() {
    const t = new RuleRig();
    for (const id of ids) t.push(id, {}, new Uint8Array(800_000));
    return { t, tickets: ids.flatMap((id) => t.run(awaitItems, { queue, ids: [id] })) };
  }

  it('loads few of the unfinished ones, and still reports all others', () => {
    const { t, tickets } = awaited();
    t.run(cancelItem, { queue, id: 'j' });
    const get = vi.spyOn(t.storage, 'get');
    const args = { queue, ids: [...ids, 'gone'], tickets: [...tickets, 999] };
    const expected = { outcomes: [{ id: 'j', state: 'cancelled' }, { id: 'gone' }], finished: 1 };
    expect(t.run(itemOutcomes, args)).toMatchObject(expected);
    expect(get.mock.results.filter(({ value }) => value?.length > 800_000).length).toBe(4);
    get.mockRestore();
    // Release 0.3 sends no tickets, and would repeat a query that was cut short forever.
    expect(t.run(itemOutcomes, { queue, ids: args.ids })).toMatchObject(expected);
  });

  it('is cut short after a few finished ones', () => {
    const { t, tickets } = awaited();
    for (const id of ids) t.run(cancelItem, { queue, id });
    const { outcomes, finished } = t.run(itemOutcomes, { queue, ids, tickets });
    expect([outcomes.length, finished]).toEqual([3, null]);
  });
});
