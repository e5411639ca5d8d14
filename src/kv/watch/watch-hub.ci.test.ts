import { expect, test } from 'vitest';
import { fresh } from '../../../test/mvcc/actions.ts';
import { ModelWorld } from '../../../test/mvcc/model-world.ts';
import { bytes, del, put, txn } from '../../../test/mvcc/requests.ts';
import type { Model } from '../../mvcc/model.ts';
import type { Clock } from '../../ports/clock.ts';
import { StateRestore, streamState } from '../../storage/state-stream.ts';
import type { WatchResponse, WatchSink } from '../api.ts';
import { WatchHub } from './watch-hub.ts';

/** A clock that the test steps one event-loop turn at a time. */
class TurnClock implements Clock {
  #due: (() => void)[] = [];

  monotonicMs(): number {
    return 0;
  }

  wallMs(): number {
    return 0;
  }

  after(delayMs: number, callback: () => void): () => void {
    // Ignore the timer for periodic progress.
    if (delayMs === 0) this.#due.push(callback);
    return () => {};
  }

  endOfTurn(callback: () => void): void {
    this.#due.push(callback);
  }

  nextSlice(callback: () => void): void {
    this.endOfTurn(callback);
  }

  /** Runs the due callbacks. Returns false if there were none. */
  turn(): boolean {
    const due = this.#due.splice(0);
    for (const callback of due) callback();
    return due.length > 0;
  }
}

function hubOf(model: Model, clock: Clock, isWhole = () => true): WatchHub {
  return new WatchHub({
    source: {
      get revision() {
        return model.revision;
      },
      get compactRevision() {
        return model.compactRevision;
      },
      get isComplete() {
        return isWhole();
      },
      history: (request) => model.history(request),
      check: () => {},
    },
    clock,
    random: { fraction: () => 0, uint32: () => 0, below: () => 0 },
    progressIntervalMs: 1000,
  });
}

const watching = (key: string, startRevision = 0) => ({
  key: bytes(key),
  rangeEnd: new Uint8Array(0),
  startRevision,
  progressNotify: false,
  noPut: false,
  noDelete: false,
  prevKv: false,
  watchId: 0n,
  fragment: false,
});

test('limits the events sent per event loop turn while a thousand watches catch up', () => {
  const model = fresh({});
  for (let at = 0; at < 40; at++) model.apply(put('a', String(at)));
  const clock = new TurnClock();
  const hub = hubOf(model, clock);
  let inTurn = 0;
  const heard = new Map<bigint, number>();
  const astray: number[] = [];
  const sink: WatchSink = {
    send({ watchId, events, created }) {
      if (created) return true;
      inTurn += events.length;
      for (const { kv } of events) {
        // Each watch gets every revision exactly once, in order.
        if (kv.modRevision !== (heard.get(watchId) ?? 1) + 1) astray.push(kv.modRevision);
        heard.set(watchId, kv.modRevision);
      }
      return true;
    },
    ended: () => {},
  };
  const stream = hub.open(sink, {});
  for (let at = 0; at < 1000; at++) stream.create(watching('a', 2));
  let most = 0;
  while (clock.turn()) {
    most = Math.max(most, inTurn);
    inTurn = 0;
  }
  expect(astray).toEqual([]);
  expect([...heard.values()]).toEqual(Array.from({ length: 1000 }, () => model.revision));
  // A revision is sent at once to all watches that share a history scan, so a turn can exceed the
  // event limit by the number of watches.
  expect(most).toBeLessThanOrEqual(1512);
  expect(hub.behindCount).toBe(0);
});

test('queues nothing for a paused client, and delivers all events after it resumes', () => {
  const model = fresh({});
  const clock = new TurnClock();
  const hub = hubOf(model, clock);
  const responses: WatchResponse[] = [];
  let open = true;
  const stream = hub.open(
    {
      send(response) {
        responses.push(response);
        return open;
      },
      ended: () => {},
    },
    {},
  );
  for (let at = 0; at < 100; at++) stream.create(watching(`k${at % 10}`));
  responses.length = 0;
  open = false;
  for (let at = 0; at < 1000; at++) {
    const { events } = model.apply(put(`k${at % 10}`, String(at)));
    hub.applied(model.revision, events);
  }
  while (clock.turn());
  // Nothing was sent after the response that paused the stream.
  expect(responses).toHaveLength(1);
  open = true;
  stream.resume();
  while (clock.turn());
  const heard = new Map<bigint, number[]>();
  for (const { watchId, events } of responses) {
    for (const { kv } of events) {
      heard.set(watchId, [...(heard.get(watchId) ?? []), kv.modRevision]);
    }
  }
  for (let at = 0; at < 100; at++) {
    const revisions = Array.from({ length: 100 }, (_, round) => 2 + round * 10 + (at % 10));
    expect(heard.get(BigInt(at))).toEqual(revisions);
  }
});

test('delivers no history while a snapshot is being installed', () => {
  const model = fresh({});
  model.apply(put('a', 'x'));
  const clock = new TurnClock();
  let whole = false;
  const hub = hubOf(model, clock, () => whole);
  const heard: number[] = [];
  const stream = hub.open(
    {
      send({ events }) {
        heard.push(...events.map(({ kv }) => kv.modRevision));
        return true;
      },
      ended: () => {},
    },
    {},
  );
  stream.create(watching('a', 2));
  while (clock.turn());
  expect(heard).toEqual([]);
  whole = true;
  hub.replaced();
  while (clock.turn());
  expect(heard).toEqual([2]);
});

test('ends existing and new requireLeader streams while there is no leader', () => {
  const hub = hubOf(fresh(), new TurnClock());
  const ended: string[] = [];
  const open = (name: string, requireLeader: boolean): void => {
    const sink = { send: () => true, ended: () => void ended.push(name) };
    hub.open(sink, { requireLeader });
  };
  open('early', true);
  open('patient', false);
  hub.leaderless();
  open('late', true);
  hub.led();
  open('again', true);
  expect(ended).toEqual(['early', 'late']);
});

test('fans out a very large revision over several event loop turns, with all events in order', () => {
  for (const compacts of [false, true]) {
    const model = fresh({});
    const clock = new TurnClock();
    const hub = hubOf(model, clock);
    const heard = new Map<bigint, string[]>();
    const canceled: bigint[] = [];
    const stream = hub.open(
      {
        send({ watchId, events, canceled: isCanceled }) {
          if (isCanceled) canceled.push(watchId);
          const told = events.map(({ type, kv }) => `${type} ${kv.modRevision}`);
          heard.set(watchId, [...(heard.get(watchId) ?? []), ...told]);
          return true;
        },
        ended: () => {},
      },
      {},
    );
    const apply = (command: Parameters<Model['apply']>[0]): void => {
      const { events } = model.apply(command);
      if (events.length > 0) hub.applied(model.revision, events);
    };
    const count = 5_000;
    for (let from = 0; from < count; from += 100) {
      apply(txn(Array.from({ length: 100 }, (_, at) => put(`k${from + at}`))));
    }
    const first = model.revision + 1;
    const all = { ...watching('k'), rangeEnd: bytes('l') };
    stream.create(all);
    stream.create(watching('k77'));
    const command = del('k', 'l');
    while (model.prepare(command));
    apply(command);
    apply(put('k77', 'again'));
    clock.turn();
    expect(heard.get(0n)).toEqual([]);
    // A watch created during the fan-out starts at the same revision as the others.
    stream.create(all);
    stream.create(watching('other'));
    if (compacts) apply({ type: 'compact', revision: model.revision });
    while (clock.turn());
    if (compacts) {
      expect(canceled).toEqual([0n, 1n, 2n, 3n]);
      continue;
    }
    const deletions = Array.from({ length: count }, () => `delete ${first}`);
    expect(heard.get(0n)).toEqual([...deletions, `put ${first + 1}`]);
    expect(heard.get(1n)).toEqual([`delete ${first}`, `put ${first + 1}`]);
    expect(heard.get(2n)).toEqual(heard.get(0n));
    expect(heard.get(3n)).toEqual([]);
    expect(hub.behindCount).toBe(0);
  }
});

test('abandons a fan-out when a snapshot is installed, and catches up from history', () => {
  const { model, store } = new ModelWorld();
  const clock = new TurnClock();
  let whole = true;
  for (let from = 0; from < 3_000; from += 100) {
    model.apply(txn(Array.from({ length: 100 }, (_, at) => put(`k${from + at}`))));
  }
  const hub = hubOf(model, clock, () => whole);
  const told: string[] = [];
  const stream = hub.open(
    {
      send({ events }) {
        told.push(...events.map(({ type, kv }) => `${type} ${kv.modRevision}`));
        return true;
      },
      ended: () => {},
    },
    {},
  );
  stream.create(watching('k7'));
  const command = del('k', 'l');
  while (model.prepare(command));
  const { events: all } = model.apply(command);
  hub.applied(model.revision, all);
  model.save();
  const chunks = Array.from({ [Symbol.iterator]: () => streamState(store) });
  whole = false;
  const restore = new StateRestore(store);
  while (clock.turn());
  expect(told).toEqual([]);
  for (const chunk of chunks) restore.chunk(chunk);
  restore.finish();
  model.reload();
  whole = true;
  hub.replaced();
  while (clock.turn());
  expect(told).toEqual([`delete ${model.revision}`]);
});
