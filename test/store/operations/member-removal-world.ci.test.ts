/** Removing embedded members: the quorum check, names and ids, and what the removed store releases. */
import { describe, expect, it } from 'vitest';
import { type Instance, MembershipWorld } from '../support/simulation/membership-world.ts';

type Three = [Instance, Instance, Instance];
type Remove = (name: string, options?: { force?: boolean }) => Promise<unknown>;

const routes: Record<string, (w: MembershipWorld, a: Instance) => Promise<Remove>> = {
  member: async (_, a) => (name, options) => a.member.removeMember(name, options),
  operator: async (w) => (await w.operator('a')).remove,
  kv: async (w, a) => {
    const members = await w.run(a.kv.memberList());
    return (name, options) =>
      a.kv.memberRemove(members.find((each) => each.name === name)!.id, options);
  },
};

describe.each(Object.keys(routes))('removing a member through the %s API', (route) => {
  async function setUp() {
    const w = new MembershipWorld();
    const [a, b] = (await w.cluster('abc')) as Three;
    await w.pass(1_000);
    return { w, a, b, remove: await routes[route]!(w, a) };
  }

  it.each(['crash', 'pause'] as const)(
    'is rejected if, after a %s of another member, the remaining live members would not form a majority',
    async (fault) => {
      const { w, a, remove } = await setUp();
      w.world.node('c')[fault]();
      await w.pass(fault === 'crash' ? 3_000 : 0);
      await expect(w.run(remove('b'))).rejects.toMatchObject({
        code: route === 'kv' ? 'not-enough-started-members' : 'unsafe-change',
        maybeApplied: false,
        message: expect.stringContaining('c did not respond'),
      });
      await w.run(a.store.put('k', 'v'));
      await w.run(remove('c'));
      await w.run(remove('b'));
      expect(await w.names(a)).toEqual(['a']);
      await w.run(a.store.put('k', 'w'));
    },
  );

  it('succeeds with `force` even if the member is needed for a majority', async () => {
    const { w, a, remove } = await setUp();
    w.world.node('c').pause();
    await w.pass(5_000);
    const removal = remove('b', { force: true }).catch(() => {});
    await w.pass(3_000);
    expect(a.member.engine.system.state.members.map(({ name }) => name)).toEqual(['a', 'c']);
    w.world.node('c').resume();
    await w.run(removal);
    await w.run(a.store.put('k', 'v', { timeoutMs: 20_000 }));
  });

  it('succeeds when another voter that is needed for the majority is unresponsive only briefly', async () => {
    const { w, a, remove } = await setUp();
    w.world.node('c').pause();
    void w.sleep(2_800).then(() => w.world.node('c').resume());
    await w.run(remove('b'));
    expect(await w.names(a)).toEqual(['a', 'c']);
  });
});

it.each([1, 2, 3])(
  'rejects one of two concurrent removals that together would lose the majority, seed %i',
  async (seed) => {
    const w = new MembershipWorld(seed);
    const [a, b] = (await w.cluster('abcd')) as Three;
    w.world.node('d').crash();
    await w.pass(4_000);
    const removals = [a.member.removeMember('b'), (seed === 1 ? a : b).member.removeMember('c')];
    const results = await w.run(Promise.allSettled(removals));
    expect(results.map(({ status }) => status)).toContain('rejected');
    await w.pass(3_000);
    await w.run(a.store.put('k', 'v'));
    expect(await w.names(a)).toHaveLength(3);
  },
);

it('accepts concurrent removals that are safe together', async () => {
  const w = new MembershipWorld();
  const [a, b, c] = (await w.cluster('abcdef')) as Three;
  await w.run(Promise.all([a, b, c].map(({ member }, at) => member.removeMember('def'[at]!))));
  expect(await w.names(a)).toEqual(['a', 'b', 'c']);
});

it('removing a member is rejected if it is the last one, is unknown, or was already removed', async () => {
  const w = new MembershipWorld();
  await w.cluster('ab');
  const { remove } = await w.operator('a');
  await w.run(remove('b'));
  for (const gone of ['b', '2', '99', 'nobody', ''])
    await expect(w.run(remove(gone))).rejects.toMatchObject({ code: 'unknown-member' });
  await expect(w.run(remove('a', { force: true }))).rejects.toMatchObject({
    code: 'unsafe-change',
  });
});

it("remove() accepts the id that any members() API returns, and rejects a name that is also another member's id", async () => {
  const w = new MembershipWorld();
  const [first] = (await w.cluster(['first'])) as Three;
  const operator = await w.operator('first');
  const names: Record<number, string> = {
    2: 'c',
    3: '11',
    10: 'ten',
    11: 'eleven',
    12: 'twelve',
    16: 'sixteen',
    17: 'seventeen',
  };
  for (let id = 2; id <= 17; id++) {
    const name = names[id] ?? `web-${id}`;
    await w.run(w.start(`host-${id}`, { name, join: ['first:7000'] }));
    if (!(id in names)) await w.run(operator.remove(name));
  }
  await expect(w.run(operator.remove('11'))).rejects.toMatchObject({ code: 'ambiguous-member' });
  for (const [name, source] of [
    ['eleven', operator],
    ['sixteen', operator.store],
    ['twelve', operator.store],
    ['ten', operator],
    ['seventeen', first.store],
  ] as const) {
    const before = await w.names(first);
    const members: readonly { id: string; name: string }[] = await w.run<
      readonly { id: string; name: string }[]
    >(source.members());
    await w.run(operator.remove(members.find((each) => each.name === name)!.id));
    expect(await w.names(first)).toEqual(before.filter((each) => each !== name));
  }
  await w.run(operator.remove('c'));
  expect(await w.names(first)).toEqual(['11', 'first']);
});

describe('a store whose member is removed', () => {
  async function holding(victim: number, stopMs: number) {
    const w = new MembershipWorld();
    const instances = await w.cluster('abc');
    const [removed, other] = [instances[victim]!, instances[(victim + 1) % 3]!];
    const events: string[] = [];
    const work = async ({ signal }: { signal: AbortSignal }): Promise<void> => {
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      events.push('signalled');
      await w.sleep(stopMs);
      events.push('stopped');
    };
    for (let at = 0; at < 30; at++) removed.store.lock(`lock-${at}`, work).catch(() => {});
    await w.pass(500);
    const next = other.store.lock('lock-29', () => void events.push('passed on'));
    await w.run(other.member.removeMember('abc'[victim]!));
    const removedMs = w.world.nowMs;
    await w.run(next);
    return { events: [...new Set(events)], waitedMs: w.world.nowMs - removedMs };
  }

  it.each([0, 1, 2])(
    'stops its lock handlers, and only then releases their locks (member %i)',
    async (victim) => {
      const { events, waitedMs } = await holding(victim, 1_000);
      expect(events).toEqual(['signalled', 'stopped', 'passed on']);
      expect(waitedMs).toBeLessThan(4_000);
    },
  );

  it('keeps the locks of a handler that does not stop until the session expires', async () => {
    const { events, waitedMs } = await holding(2, 50_000);
    expect(events).toEqual(['signalled', 'passed on']);
    expect(waitedMs).toBeGreaterThan(10_000);
  });

  it('can still complete a running queue item, so that no other worker repeats it', async () => {
    const w = new MembershipWorld();
    const [a, , c] = (await w.cluster('abc')) as Three;
    const runs: string[] = [];
    await w.run(a.store.queue('q').push('item'));
    c.store.queue('q').work(async () => {
      runs.push('c');
      await w.sleep(2_500);
    });
    await w.pass(500);
    a.store.queue('q').work(() => void runs.push('a'));
    await w.run(a.member.removeMember('c'));
    await w.pass(15_000);
    expect(runs).toEqual(['c']);
  });
});

it('24 members in turn remove themselves, and each ends with removed-member and no other error', async () => {
  const w = new MembershipWorld();
  const [a] = (await w.cluster('ab')) as Three;
  for (let round = 0; round < 24; round++) {
    const host = `web-${round}`;
    const { member } = await w.run(w.start(host, { join: ['a:7000'] }));
    const operator = round % 4 === 0 ? await w.operator(host) : undefined;
    const removal = operator?.remove(host) ?? member.removeMember(host);
    removal.catch(() => {});
    // Pause the member, so that it then applies its last entries in one batch.
    await w.pass(1 + (round % 8));
    w.world.node(host).pause();
    await w.pass(3 * round);
    w.world.node(host).resume();
    await w.run(removal);
    expect(await w.run(member.closed)).toMatchObject({ code: 'removed-member' });
  }
  expect(await w.names(a)).toEqual(['a', 'b']);
  expect(w.errors.filter((line) => !line.includes(': closing the store because'))).toEqual([]);
});
