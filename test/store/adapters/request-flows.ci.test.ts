/**
 * Runs generated requests on the libraries' memory stores, the exact adapters and the local ones. Every
 * difference must be one that the manual lists, and occur only in the situation that it describes.
 */
import { readFileSync } from 'node:fs';
import { isDeepStrictEqual, promisify } from 'node:util';
import { MemoryStore, type Options } from 'express-rate-limit';
import { expect, it, onTestFinished, vi } from 'vitest';
import { untracked } from '../../../src/adapters/express-session/field-use.ts';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import { RateLimitStore } from '../../../src/express-rate-limit.ts';
import { sized } from '../../soak/sized.ts';
import { numbers, rig } from '../support/rig.ts';
import {
  begin,
  type Data,
  type Handler,
  type SessionSite,
  sessionSite,
} from '../support/session-flows.ts';

const manual = readFileSync(
  new URL('../../../docs/reference/local-calls.md', import.meta.url),
  'utf8',
);

class Flow {
  readonly #random: SeededRandom;
  readonly #differences: Set<string>;

  constructor(seed: number, differences: Set<string>) {
    this.#random = new SeededRandom(seed);
    this.#differences = differences;
  }

  pick<Item>(...items: Item[]): Item {
    return items[Math.floor(this.#random.fraction() * items.length)]!;
  }

  differs(name: string): void {
    expect(manual.includes(`\n| ${name} |`), `the manual lists "${name}"`).toBe(true);
    this.#differences.add(name);
  }
}

/** The libraries read the system's clock. */
function clockOf(rigs: readonly { pass(durationMs: number): Promise<unknown> }[]) {
  vi.useFakeTimers({ toFake: ['Date'] });
  onTestFinished(() => void vi.useRealTimers());
  return async (durationMs: number): Promise<void> => {
    vi.setSystemTime(Date.now() + durationMs);
    for (const each of rigs) await each.pass(durationMs);
  };
}

type Edit = (data: Data) => unknown;

/** The edits that do not notice a field that their copy lacks. */
const blindEdits = new WeakSet<Edit | Handler>();

function blind<Each extends Edit | Handler>(edit: Each): Each {
  blindEdits.add(edit);
  return edit;
}

function editOf(flow: Flow): Edit {
  const [field, other] = [flow.pick('a', 'a', 'b'), flow.pick('a', 'b')];
  const value = flow.pick(1, 2, 3);
  return flow.pick<Edit>(
    (data) => data[field],
    (data) => [data.a, data.b, data.list],
    (data) => field in data,
    blind<Edit>((data) => Object.keys(data).sort()),
    (data) => (data[field] = value),
    (data) => (data[field] = value),
    (data) => (data[field] = Number(data[field] ?? 0) + 1),
    (data) => (data[other] = Number(data[other] ?? 0) + 1),
    (data) => (data[field] = data[other] ?? 0),
    blind<Edit>((data) => delete data[field]),
    (data) => (Array.isArray(data.list) ? data.list.push(value) : Reflect.set(data, 'list', [])),
  );
}

const endings: Record<string, (...args: Parameters<Handler>) => unknown> = {
  save: (_, { session }) => promisify(session.save).call(session),
  forget: (_, { session }) => Reflect.set(session.cookie, 'expires', false),
  destroy: (_, { session }) => promisify(session.destroy).call(session),
  async regenerate(_, request) {
    await promisify(request.session.regenerate).call(request.session);
    Object.assign(request.session, { a: 1 });
  },
};

function requestOf(flow: Flow, ending: string): Handler {
  const edits = numbers(flow.pick(1, 1, 2)).map(() => editOf(flow));
  const isStream = flow.pick(false, false, true);
  const handler: Handler = async (data, request, response) => {
    const results = edits.map((edit) => edit(data) ?? null);
    await endings[ending]?.(data, request, response);
    if (!isStream) return results;
    response.write(JSON.stringify(results));
    return response.end();
  };
  return edits.some((edit) => blindEdits.has(edit)) ? blind(handler) : handler;
}

type Sites = Record<'memory' | 'exact' | 'local', SessionSite>;

async function onBoth({ memory, exact }: Sites, act: (site: SessionSite) => Promise<unknown>) {
  const [result, data] = [await act(memory), await memory.data()];
  expect({ result: await act(exact), data: await exact.data() }).toEqual({ result, data });
  return { result, data };
}

interface Route {
  readonly instance: number;
  readonly mayBeStale: boolean;
}

async function sendOne(flow: Flow, sites: Sites, { instance, mayBeStale }: Route): Promise<void> {
  const { local } = sites;
  const ending = flow.pick(...Array(12).fill('none'), 'save', 'save', ...Object.keys(endings));
  const isForwarded = mayBeStale && flow.pick(true, true, true, false);
  const handler = requestOf(flow, ending);
  const before = await local.data();
  let isStale = false;
  let isChanged = false;
  let lacked: string[] = [];
  const observed: Handler = async (data, request, response) => {
    const read = () => JSON.parse(untracked(data, () => JSON.stringify(data)));
    const loaded = { ...read(), cookie: undefined };
    isStale = !isDeepStrictEqual(loaded, { ...before, cookie: undefined });
    // A copy of a destroyed session may have no fields.
    isStale ||= !before && local.jar.get('connect.sid')?.includes(request.sessionID) === true;
    lacked = Object.keys(before ?? {}).filter((name) => !(name in loaded));
    const result = await handler(data, request, response);
    isChanged = !isDeepStrictEqual(loaded, { ...read(), cookie: undefined });
    return result;
  };
  const result = await local.send(instance, observed, { isForwarded });
  const data = await local.data();
  if (isStale) expect(mayBeStale && instance === 0, 'a stale read without a lag').toBe(true);
  const endsSession = ending === 'destroy' || ending === 'regenerate';
  if (isStale && result === 'failed') {
    expect(data).toEqual(before);
    return flow.differs('Saves can conflict');
  }
  if (isStale && before === undefined && ending !== 'regenerate') {
    expect(data).toBeUndefined();
    return flow.differs('Destroyed sessions stay destroyed');
  }
  const expected = await onBoth(sites, (site) => site.send(instance, handler, { isForwarded }));
  if (isDeepStrictEqual({ result, data }, expected)) return;
  const isSaved = isChanged && !endsSession;
  if (isSaved && lacked.length > 0 && blindEdits.has(handler)) {
    const added = Object.fromEntries(lacked.map((name) => [name, before![name]]));
    expect(data).toEqual({ ...expected.data, ...added });
    flow.differs('New fields can go unnoticed');
  } else if (isSaved || !isStale) expect({ result, data }).toEqual(expected);
  else flow.differs('Stale reads');
  if (!endsSession) await adopt(sites, data);
}

async function adopt({ memory, exact }: Sites, data: Data | undefined): Promise<void> {
  for (const site of [memory, exact]) await site.setData(data!);
}

/** Both requests have read a current copy before either saves. */
async function sendOverlapping(flow: Flow, sites: Sites): Promise<void> {
  const handlers = [requestOf(flow, 'none'), requestOf(flow, 'none')];
  const instances = [flow.pick(0, 1), flow.pick(0, 1)];
  let first: Data | undefined;
  const overlap = async (site: SessionSite) => {
    const one = await begin(site, instances[0]!, handlers[0]!);
    const two = await begin(site, instances[1]!, handlers[1]!);
    const result = await one();
    first = await site.data();
    return [result, await two()];
  };
  const loaded = (await sites.memory.data())!;
  const expected = { result: await overlap(sites.memory), data: (await sites.memory.data())! };
  const second = expected.data;
  const changed = ['a', 'b', 'list'].filter(
    (name) => !isDeepStrictEqual(loaded[name], second[name]),
  );
  const changes = Object.fromEntries(changed.map((name) => [name, second[name]]));
  expected.data = JSON.parse(JSON.stringify({ ...first, ...changes }));
  if (!isDeepStrictEqual(expected.data, second)) flow.differs('Saves are merged');
  await sites.memory.setData(expected.data);
  expect({ result: await overlap(sites.exact), data: await sites.exact.data() }).toEqual(expected);
  expect(await overlap(sites.local)).toEqual(expected.result);
  const data = await sites.local.data();
  if (isDeepStrictEqual(data, expected.data)) return;
  for (const field of ['a', 'b', 'list'])
    expect([first![field], second[field]]).toContainEqual(data![field]);
  flow.differs('Saves are merged');
  await adopt(sites, data);
}

it('sessions differ only as the manual lists', { timeout: 600_000 }, async () => {
  const differences = new Set<string>();
  const [memory, exact, local] = [
    await sessionSite('memory'),
    await sessionSite('exact'),
    await sessionSite('local'),
  ];
  const sites = { memory, exact, local };
  const pass = clockOf([exact, local]);
  for (const seed of numbers(sized({ short: 10, full: 1_000 }))) {
    const flow = new Flow(seed, differences);
    for (const { jar } of [memory, exact, local]) jar.clear();
    for (const _ of numbers(10)) {
      const step = flow.pick('requests', 'lag', 'lag', 'overlap', 'pause');
      if (step === 'pause') await pass(flow.pick(30_000, 30_000, 110_000));
      else if (step === 'overlap') (await local.data()) && (await sendOverlapping(flow, sites));
      else {
        await sendOne(flow, sites, { instance: 1, mayBeStale: false });
        local.lag(step === 'lag');
        for (const instance of [1, 0, flow.pick(0, 1)])
          await sendOne(flow, sites, { instance, mayBeStale: step === 'lag' });
        local.lag(false);
        await pass(0);
      }
    }
  }
  expect([...differences]).toEqual(
    expect.arrayContaining(['Saves are merged', 'Saves can conflict', 'Stale reads']),
  );
});

it.each(['exact', 'local'] as const)(
  '%s: a slow request restores no user after a logout',
  async (kind) => {
    const site = await sessionSite(kind);
    await site.send(0, (data) => (data.a = 'ada'));
    const slow = await begin(site, 0, (data) => (data.b = `seen by ${data.a}`));
    const logout = await begin(site, 1, (data) => (data.a = null));
    await logout();
    await slow();
    expect(await site.data()).toMatchObject({ a: null, b: 'seen by ada' });
  },
);

it("a stale stream that ends during its save keeps another request's cookie settings", async () => {
  const site = await sessionSite('local');
  await site.send(1, (data) => (data.a = 1));
  site.lag(true);
  await site.send(1, endings.forget!, { isForwarded: true });
  await site.send(0, (data, _, response) => {
    data.b = 2;
    response.write('null');
    return response.end();
  });
  site.lag(false);
  await site.pass(200_000);
  expect(await site.data()).toEqual({ a: 1, b: 2 });
});

it('a stream whose save conflicts does not store its cookie settings', async () => {
  const site = await sessionSite('local');
  await site.send(1, (data) => (data.a = 1));
  site.lag(true);
  await site.send(1, (data) => (data.a = 2), { isForwarded: true });
  await site.pass(1_000);
  const result = await site.send(0, (data, request, response) => {
    data.b = data.a;
    endings.forget!(data, request, response);
    response.write('null');
    return response.end();
  });
  site.lag(false);
  await site.pass(200_000);
  expect([result, await site.data()]).toEqual(['failed', undefined]);
});

it('limits differ only as the manual lists', { timeout: 600_000 }, async () => {
  const differences = new Set<string>();
  const t = rig();
  const stores = [t.store, t.other, t.cluster.open()];
  const pass = clockOf([t]);
  const windowMs = 60_000;
  for (const seed of numbers(sized({ short: 12, full: 2_000 }))) {
    const flow = new Flow(seed, differences);
    const [limit, processes] = [flow.pick(0, 1, 5, 30), flow.pick(1, 1, 2, 3)];
    const adapters = (local: boolean) =>
      stores.map((store) => new RateLimitStore(store, { local, prefix: `${seed}/` }));
    const [memory, exact, local] = [new MemoryStore(), adapters(false), adapters(true)];
    for (const each of [memory, ...exact, ...local]) each.init({ windowMs, limit } as Options);
    for (const _ of numbers(2)) {
      await pass(2 * windowMs - (t.store.now().getTime() % windowMs));
      const seen = { a: [0, 0, 0], b: [0, 0, 0] };
      const admitted = { a: 0, b: 0 };
      for (const _ of numbers(60)) {
        const [key, at] = [
          flow.pick<'a' | 'b'>('a', 'a', 'a', 'b'),
          flow.pick(...numbers(processes)),
        ];
        const method = seen[key][at]
          ? flow.pick('increment', 'increment', 'get' as const)
          : 'increment';
        const expected = (await memory[method](key))!.totalHits;
        expect((await exact[at]![method](key)).totalHits).toBe(expected);
        const { totalHits } = await t.within(0, local[at]![method](key));
        if (method === 'increment') seen[key][at]!++;
        if (method === 'increment' && totalHits <= limit) admitted[key]++;
        expect(admitted[key]).toBeLessThanOrEqual(
          limit + (processes - 1) * Math.max(limit / 10, 1),
        );
        if (totalHits === expected) continue;
        expect([processes > 1, totalHits < expected, totalHits >= seen[key][at]!]).not.toContain(
          false,
        );
        flow.differs(totalHits > limit ? 'Denials stay in their process' : 'Counts arrive late');
      }
    }
    memory.shutdown();
  }
  expect(differences.size).toBe(2);
});
