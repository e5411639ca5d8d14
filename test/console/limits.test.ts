/** The console costs nothing without viewers, and little for each viewer. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Console } from '../../src/console/console.ts';
import { itemsMax, type TreeLevel, type Update } from '../../src/console/protocol.ts';
import { NodeClock } from '../../src/platform/node-clock.ts';
import type { Clock } from '../../src/ports/clock.ts';
import type { ExchangeEvents, HttpExchange } from '../../src/ports/http.ts';
import { bytes, type KvCluster, kvCluster, put, txn } from '../kv/kv-cluster.ts';
import { until } from '../processes/waiting.ts';

let cluster: KvCluster;
beforeAll(async () => {
  cluster = await kvCluster(2);
});
afterAll(() => cluster?.close());

/** A clock that records its timers. */
class WatchedClock extends NodeClock {
  set = 0;

  override after(delayMs: number, callback: () => void): () => void {
    this.set++;
    let isSet = true;
    const end = (): void => {
      if (isSet) this.set--;
      isSet = false;
    };
    const cancel = super.after(delayMs, () => {
      end();
      callback();
    });
    return () => {
      end();
      cancel();
    };
  }
}

function consoleOn(index: number, clock: Clock): Console {
  return new Console({
    clock,
    hostNames: [],
    member: cluster.members.members[index]!,
    kv: cluster.kvs[index]!,
    readPage: async () => new Map(),
    authorize: () => 'read',
  });
}

/** A request from the web console, and its response so far. */
class Call {
  text = '';
  ended = false;
  #events: ExchangeEvents | undefined;

  constructor(console: Console, name: string, fields: object) {
    const exchange: HttpExchange = {
      request: {
        version: 1,
        method: 'POST',
        path: `/ui/api/${name}`,
        authority: '127.0.0.1',
        headers: { 'content-type': 'application/json' },
      },
      remote: { host: '127.0.0.1', port: 1 },
      secure: false,
      certificate: null,
      bufferedBytes: 0,
      subscribe: (events) => {
        this.#events = events;
      },
      pause: () => {},
      resume: () => {},
      respond: () => {},
      respondOnly: () => {},
      write: (part) => {
        this.text += new TextDecoder().decode(part);
        return true;
      },
      end: () => {
        this.ended = true;
      },
      reset: () => this.leave(),
    };
    console.handle(exchange);
    this.#events?.received(bytes(JSON.stringify(fields)));
    this.#events?.ended();
  }

  leave(): void {
    this.#events?.closed(false);
  }
}

test('the console collects the reports of all members, and runs no timers when nobody is viewing it', async () => {
  const clock = new WatchedClock();
  const other = new WatchedClock();
  const watched = consoleOn(0, clock);
  const neighbour = consoleOn(1, other);
  expect(clock.set + other.set).toBe(0);

  await until('both members to report', async () => {
    const call = new Call(watched, 'live', {});
    await until('an answer', () => call.ended);
    return (JSON.parse(call.text) as Update).reports?.length === 2;
  });
  await until('all timers are over', () => clock.set + other.set === 0);
  watched.close();
  neighbour.close();
});

/** Retries, because a busy machine can cause an election. */
async function levelOf(shown: Console, fields: object): Promise<TreeLevel> {
  let answer: Partial<TreeLevel> = {};
  await until('a level of the tree', async () => {
    const call = new Call(shown, 'tree', fields);
    await until('an answer', () => call.ended);
    answer = JSON.parse(call.text);
    return answer.nodes !== undefined;
  });
  return answer as TreeLevel;
}

test('a response has at most 200 keys, and the rest can be paged', async () => {
  const names = Array.from({ length: 450 }, (_, i) => `many/${String(i).padStart(3, '0')}`);
  for (let at = 0; at < names.length; at += 100) {
    const puts = names.slice(at, at + 100).map((name) => put(name, 'x'));
    await until('the keys are written', () =>
      cluster.kvs[0]!.txn(txn([], puts)).then(
        () => true,
        () => false,
      ),
    );
  }
  const shown = consoleOn(0, new NodeClock());
  const found: string[] = [];
  const sizes: number[] = [];
  const prefix = btoa('many/');
  let from: string | undefined = prefix;
  while (from !== undefined) {
    const level: TreeLevel = await levelOf(shown, { prefix, from, separator: btoa('/') });
    sizes.push(level.nodes.length);
    found.push(...level.nodes.map(({ key }) => atob(key)));
    from = level.next;
  }
  expect(sizes).toEqual([itemsMax, itemsMax, 50]);
  expect(found).toEqual(names);
  shown.close();
});
