/** Stores with `share: true`, on a directory in memory: who owns it, who takes over, and who closes last. */
import { describe, expect, it, vi } from 'vitest';
import { KnownHistory } from '../../../src/cluster/replica/history.ts';
import type { LocalLink, Ownership, SharedDirectory } from '../../../src/ports/shared-directory.ts';
import type { Backend } from '../../../src/store/backends/backend.ts';
import { MemoryBackend } from '../../../src/store/backends/memory/memory-backend.ts';
import {
  openSharedBackend,
  type SharedBackendInit,
} from '../../../src/store/backends/share/shared-backend.ts';
import { QuorateError } from '../../../src/store.ts';
import { failing, forever, override, rejects, whenAborted } from '../support/rig.ts';
import { VirtualCluster } from '../support/virtual-cluster.ts';

const mayStay = 'could not hand over or close the member, so it may stay in the cluster';
const noOwner = 'waiting for the process that holds the data directory to open the store';

function linkPair(): LocalLink[] {
  const listeners: ((message: unknown) => void)[] = [];
  let close = (): void => {};
  const closed = new Promise<Error>((resolve) => {
    close = () => resolve(new Error('closed'));
  });
  return [0, 1].map((side) => ({
    closed,
    close,
    onMessage: (listener) => {
      listeners[side] = listener;
    },
    post: (message) => queueMicrotask(() => listeners[1 - side]?.(message)),
  }));
}

function sharing() {
  const cluster = new VirtualCluster('native');
  const { clock, memory } = cluster;
  const events: string[] = [];
  const alive = new Set<string>();
  const departed = new Set<bigint | undefined>();
  const state = { isOwned: false, accept: undefined as ((link: LocalLink) => void) | undefined };
  const ends: ((error: QuorateError) => void)[] = [];
  const ownership: Ownership = {
    needsLastClose: false,
    memberName: (given) => `member ${given}`,
    listen: async (accept) => void Object.assign(state, { accept }),
    retake: async () => {},
    release: async () => void Object.assign(state, { isOwned: false, accept: undefined }),
    survey: async () => ({
      alive: alive.size,
      departed: [...departed].map((lease) => ({
        lease,
        forget: async () => void departed.delete(lease),
      })),
    }),
  };
  const join = (
    name: string,
    more: Partial<SharedBackendInit> = {},
    own: Partial<SharedDirectory> = {},
  ) => {
    const directory: SharedDirectory = {
      wasDeleted: false,
      enter: async () => void alive.add(name),
      recordSession: () => {},
      leave: async ({ keepsSession }) => {
        alive.delete(name);
        if (keepsSession) events.push(`${name} keeps its session`);
      },
      tryOwn: async () =>
        state.isOwned ? undefined : Object.assign(state, { isOwned: true }) && ownership,
      connect: async () => {
        if (state.accept === undefined) return failing('unreachable')();
        const [near, far] = linkPair();
        state.accept(far!);
        return near!;
      },
      ...own,
    };
    const backend = new MemoryBackend(memory, 1);
    const open: SharedBackendInit['open'] = async (options) => {
      events.push(`opens ${options.name} within ${options.directoryWaitMs}`);
      const lifetime: Pick<Backend, 'onEnd' | 'close'> = {
        onEnd: (listener) => {
          ends.push(listener);
          return () => {};
        },
        close: async (how) =>
          void events.push(`${name} ${how?.keepsPlace ? 'hands over' : 'closes'}`),
      };
      return Object.assign(backend, lifetime);
    };
    const serveConsoles = () => void events.push(`${name} serves a guest`);
    return openSharedBackend({
      ports: backend,
      directory,
      name,
      needsLastClose: true,
      serveConsoles,
      open,
      ...more,
    });
  };
  const within = <T>(ms: number, promise: Promise<T>) => cluster.within(ms, promise);
  const texts = () => cluster.lines.map(({ text }) => text);
  return {
    cluster,
    events,
    alive,
    departed,
    state,
    ownership,
    ends,
    join,
    within,
    texts,
    pass: (ms: number) => clock.advance(ms),
  };
}

describe('a shared data directory', () => {
  it('is taken over by another store when the store that runs its member closes, and the last store closes the member', async () => {
    const t = sharing();
    const [a, b, c] = [
      await t.join('a'),
      await t.join('b', { directoryWaitMs: 5_000 }),
      await t.join('c'),
    ];
    await t.within(0, c.close());
    const store = t.cluster.open(() => b);
    await store.put('k', 'v');
    expect([a.obstacle, b.obstacle, b.farewellMs]).toEqual(['', '', 3_000]);
    await t.within(0, a.close());
    await t.pass(24);
    expect([b.obstacle, t.ownership.needsLastClose]).toEqual([`: ${noOwner}`, true]);
    expect(await t.within(1, store.get('k'))).toBe('v');
    await t.within(0, store.close());
    await t.pass(60_000);
    expect(t.events).toEqual([
      'opens member a within 1000',
      ...Array(2).fill('a serves a guest'),
      'a hands over',
      'opens member b within 5000',
      'b closes',
    ]);
    expect([t.ownership.needsLastClose, t.state.isOwned, t.texts()]).toEqual([false, false, []]);
  });

  it.each<[string, boolean, (t: ReturnType<typeof sharing>) => unknown, string[]]>([
    ['reopened to close the member', true, () => {}, ['opens member b within 1000', 'b closes']],
    ['not reopened if the backend has no place to leave', false, () => {}, []],
    ['not reopened while a paused store is alive', true, (t) => t.alive.add('paused'), []],
    [
      'not reopened if it was closed for good',
      true,
      (t) => Object.assign(t.ownership, { needsLastClose: false }),
      [],
    ],
  ])(
    'whose member was run by a store that closed, and whose next store closes before taking over, is %s',
    async (_, needsLastClose, change, events) => {
      const t = sharing();
      const [a, b] = [await t.join('a'), await t.join('b', { needsLastClose })];
      await t.within(0, a.close());
      change(t);
      await t.within(25, b.close());
      expect([t.events.slice(3), t.state.isOwned, t.texts()]).toEqual([events, false, []]);
    },
  );

  it('is closed as if by its last user when the closing store cannot check whether other processes use it', async () => {
    const t = sharing();
    const a = await t.join('a');
    t.ownership.survey = failing('disk-failed');
    await t.within(0, a.close());
    expect([t.events.at(-1), t.texts()]).toEqual([
      'a closes',
      [
        'could not check for other processes; closing as the last one',
        'could not end the session of a departed process; retrying',
      ],
    ]);
  });
});

it('has the sessions of exited processes ended on opening, after a disconnection, every 5 s and on closing', async () => {
  const t = sharing();
  const depart = () => t.departed.add(t.cluster.memory.grant(99).id).add(undefined).add(77n);
  const left = () => t.departed.size + [...t.cluster.memory.machine.model.leases()].length;
  depart();
  const a = await t.join('a');
  const seen = [left()];
  await (await t.join('b')).close();
  for (const ms of [50, 5_050]) {
    depart();
    await t.pass(ms - 1);
    seen.push(left());
    await t.pass(1);
    seen.push(left());
  }
  depart();
  await a.close();
  expect([...seen, left(), t.texts()]).toEqual([0, 4, 0, 4, 0, 0, []]);
});

describe('opening a shared directory', () => {
  const locked = new QuorateError('directory-locked', 'locked by 7', { details: { pid: 7 } });

  it('explains that the process holding the lock lacks `share: true`, and releases the directory', async () => {
    const t = sharing();
    const text = 'locked by 7, which does not share it: set `share: true` in every process';
    const error = await rejects(
      t.join('a', { open: () => Promise.reject(locked) }),
      'directory-locked',
      text,
    );
    expect([error.details, error.cause, t.state.isOwned, t.alive.size]).toEqual([
      { pid: 7 },
      locked,
      false,
      0,
    ]);
    await rejects(t.join('a', { open: failing('disk-failed') }), 'disk-failed');
  });

  it('is aborted by its signal', async () => {
    const t = sharing();
    const early = new AbortController();
    const opening = t.join('a', {
      signal: early.signal,
      open: ({ signal }) => whenAborted(signal),
    });
    await t.pass(0);
    early.abort();
    await rejects(t.within(0, opening), 'aborted');
    await rejects(t.join('b', { signal: early.signal }, { enter: forever }), 'aborted');
    await t.join('c');
    expect([t.events, t.texts()]).toEqual([['opens member c within 1000'], []]);
  });

  it.each([
    ['version-mismatch', 100],
    ['permission-denied', 0],
  ] as const)(
    'fails when connecting to the process that holds the directory gives %s, after %i ms',
    async (code, afterMs) => {
      const t = sharing();
      t.state.isOwned = true;
      const opening = t.join(
        'a',
        { directoryWaitMs: 100, needsLastClose: false },
        { connect: failing(code) },
      );
      const failedMs = opening.catch(() => t.cluster.clock.monotonicMs());
      await rejects(t.within(200, opening), code);
      expect(await failedMs).toBe(afterMs);
    },
  );

  it.each([
    ['unreachable', 0],
    ['timeout', 1],
  ])(
    'warns after waiting ten seconds for the process that holds the directory, with the cause %s',
    async (code, owners) => {
      const t = sharing();
      if (owners === 0) t.state.isOwned = true;
      else void t.join('a', { open: forever });
      await t.pass(0);
      void t.join('b');
      await t.pass(9_999);
      expect(t.texts()).toEqual([]);
      await t.pass(1);
      expect(t.cluster.lines).toMatchObject([{ text: noOwner, fields: { err: { code } } }]);
    },
  );
});

it.each([
  ['removed-member', ['a', 'b']],
  ['cluster-restored', ['a', 'b']],
  ['disk-failed', ['a']],
] as const)(
  'when the member that store "a" runs for a shared directory stops with %s, the stores %j end with that error',
  async (code, names) => {
    const t = sharing();
    const backends = { a: await t.join('a'), b: await t.join('b') };
    const ended: string[] = [];
    for (const [name, backend] of Object.entries(backends))
      backend.onEnd((error) => ended.push(`${name} ${error.code}`));
    t.ends[0]!(new QuorateError(code, 'injected'));
    await t.pass(0);
    await t.within(25, backends.b.close());
    expect(ended.sort()).toEqual(names.map((name) => `${name} ${code}`));
    expect(t.events.includes('b keeps its session')).toBe(code === 'removed-member');
  },
);

it('ends a store with member-failed if it cannot take over the directory', async () => {
  const t = sharing();
  const cause = new TypeError('bug');
  const [a, b] = [await t.join('a'), await t.join('b', { open: () => Promise.reject(cause) })];
  await a.close();
  expect(await t.within(25, new Promise((resolve) => b.onEnd(resolve)))).toMatchObject({
    code: 'member-failed',
    message: 'could not take over the data directory: TypeError: bug',
    cause,
  });
});

it.each<[string, SharedBackendInit['open'], number, object]>([
  ['hangs', ({ signal }) => whenAborted(signal), 30_000, { waitedMs: 30_000 }],
  ['fails', failing('disk-failed'), 25, { err: { code: 'disk-failed' } }],
])(
  'the last store of a shared directory warns and still closes if reopening the member for a clean shutdown %s',
  async (_, open, tookMs, fields) => {
    const t = sharing();
    const [a, b] = [await t.join('a'), await t.join('b', { open })];
    await t.within(0, a.close());
    await t.within(tookMs, b.close());
    expect([t.cluster.lines, t.state.isOwned]).toMatchObject([[{ text: mayStay, fields }], false]);
  },
);

it('a store that fails to open a shared directory reports that error, and logs a failure to leave it', async () => {
  const t = sharing();
  await rejects(
    t.join('a', { open: failing('disk-full') }, { leave: failing('disk-failed') }),
    'disk-full',
  );
  expect(t.cluster.lines).toMatchObject([
    { text: 'could not close the store', fields: { err: { code: 'disk-failed' } } },
  ]);
});

describe('the store that runs the member of a shared directory', () => {
  async function owning(overrides: Parameters<typeof override>[1]) {
    const t = sharing();
    const open = async () => override(new MemoryBackend(t.cluster.memory, 1), overrides);
    return { ...t, owner: await t.join('a', { open }) };
  }

  it('leaves the records of exited processes alone once it has closed', async () => {
    const t = await owning({});
    const { survey } = t.ownership;
    t.ownership.survey = () => t.cluster.sleep(2_000).then(survey);
    t.departed.add(undefined);
    await t.within(3_000, t.owner.close());
    await t.pass(10_000);
    expect([t.departed.size, t.texts()]).toEqual([1, []]);
  });

  it.each([
    ['hangs', 0, forever],
    ['is denied', 1, failing('permission-denied')],
  ])(
    "closes within a second and keeps an exited process's record if revoking its session %s",
    async (_, warnings, revokeLease) => {
      const t = await owning({ revokeLease });
      t.departed.add(7n);
      await t.within(1_000, t.owner.close());
      expect([t.departed.size, t.texts().length]).toEqual([1, warnings]);
    },
  );

  it('on a handover, turns away new connections and leaves exited processes to its successor', async () => {
    const t = await owning({});
    const { accept } = t.state;
    t.alive.add('paused');
    t.departed.add(7n);
    await t.owner.close();
    const close = vi.fn();
    accept?.({ ...linkPair()[0]!, close });
    expect([close.mock.calls.length, t.departed.size]).toEqual([1, 1]);
  });

  it('reports a failure to close the member, and releases the directory for another attempt', async () => {
    const t = await owning({ close: failing('disk-failed') });
    await rejects(t.owner.close(), 'disk-failed');
    expect([t.state.isOwned, t.ownership.needsLastClose]).toEqual([false, true]);
  });

  it('keeps the directory, without a warning, while the member is slow to close', async () => {
    const t = await owning({ close: forever });
    void t.owner.close();
    await t.pass(60_000);
    expect([t.state.isOwned, t.texts()]).toEqual([true, []]);
  });
});

it('a store that takes over a shared directory stops if the data was restored since it connected', async () => {
  const t = sharing();
  const historyAfter = (restores: number) => ({ clusterId: 1 + restores, storeId: 's', restores });
  const opening = (restores: number) => async () =>
    Object.assign(new MemoryBackend(t.cluster.memory, 1), {
      history: new KnownHistory(historyAfter(restores)),
    });
  const open = vi.fn(opening(1));
  const [a, b] = [await t.join('a', { open: opening(0) }), await t.join('b', { open })];
  await a.close();
  await rejects(t.within(25, new Promise((_, reject) => b.onEnd(reject))), 'cluster-restored');
  expect(open.mock.calls).toMatchObject([[{ history: historyAfter(0) }, expect.any(Function)]]);
  expect(t.cluster.lines).toMatchObject([
    { text: 'the store has stopped', fields: { err: { code: 'cluster-restored' } } },
  ]);
});
