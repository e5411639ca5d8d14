/** What one log entry may cost, what counts as its outcome, and who may repeat it. */

import { describe, expect, it, vi } from 'vitest';
import { QuorateError } from '../../../src/base/errors.ts';
import { allFeatures, type Features } from '../../../src/base/features.ts';
import { type Command, encodeCommand } from '../../../src/kv/command.ts';
import { KvMachine } from '../../../src/kv/machine.ts';
import { toBytes } from '../../../src/primitives/byte-string.ts';
import type { AppliedBatch } from '../../../src/primitives/native/batch-runner.ts';
import { sizeOf } from '../../../src/primitives/native/entry-budget.ts';
import { encodeMessage, messageKinds } from '../../../src/primitives/native/protocol.ts';
import { scanRows } from '../../../src/primitives/records/record-table.ts';
import { LayeredStore } from '../../../src/storage/layered-store.ts';
import { MemoryOrderedStore } from '../../../src/storage/memory-ordered-store.ts';
import { featuresBefore } from '../../compat/features.ts';
import { accessRules } from '../support/fuzz/harness.ts';
import { numbers } from '../support/rig.ts';

const released: Features = featuresBefore('release-0.4');
const policy = { attempts: 3, retryMs: 0, visibilityMs: 30_000 };
const claim = (queue: string, more = {}) => [
  'claim',
  { queue, lease: 'a', by: 'me', max: 1_000, policy, isolation: 0, ...more },
  0,
];
const repeated = (call: unknown) => [call, ...Array(999).fill(0)];

function replica(features = allFeatures) {
  const machine = new KvMachine(new LayeredStore(new MemoryOrderedStore(() => {})));
  const state = { index: 0, sequence: 0, nowMs: 1_000, features };
  const apply = (command: Command, user = 'root') =>
    machine.apply(encodeCommand(command, { user, revision: 1_000 }), {
      index: ++state.index,
      term: 1,
      timeMs: 0,
      features: state.features,
    });
  const entry = (action: 'activate' | 'tick' | 'commands', batch: Uint8Array = Uint8Array.of()) =>
    ({ type: 'store', action, nowMs: state.nowMs, space: 0, batch }) as const;
  const send = (
    calls: unknown[],
    options: { user?: string; blob?: Uint8Array; again?: boolean } = {},
  ) => {
    const { user, blob = Uint8Array.of(1), again = false } = options;
    const sequence = again ? state.sequence : ++state.sequence;
    const header = JSON.stringify({ client: 'c', sequence, sinceMs: 1_000, calls });
    const batch = encodeMessage(
      messageKinds.commands,
      header,
      calls.map(() => blob),
    );
    const outcome = apply(entry('commands', batch), user);
    if (!outcome.ok) throw outcome.error;
    return outcome.value as AppliedBatch | undefined;
  };
  apply(entry('activate'));
  apply({ type: 'lease-grant', id: 10n, ttlSeconds: 10 });
  return {
    machine,
    state,
    apply,
    send,
    results: (...args: Parameters<typeof send>) => send(...args)?.results as unknown as Result[],
    tick: (durationMs: number) => {
      state.nowMs += durationMs;
      apply(entry('tick'));
    },
    rows: () => [...scanRows(machine.recordSnapshot(), '', '\xff', false)],
    enableAuth: () => {
      for (const command of accessRules) apply({ type: 'auth', command });
    },
  };
}
type Result = [{ grants: { id: string; token: number }[] }] & { code?: string; message: string };

describe('applying a log entry, whose cost must stay bounded', () => {
  it.each([
    ['this release', allFeatures, 2 ** 20],
    ['release 0.3', released, 3 * 2 ** 20],
  ])(
    'truncates error messages that quote a long key, for an entry written by %s',
    (_, features, sizeMax) => {
      const t = replica(features);
      const key = `quorate/queue/${'\x01'.repeat(95_000)}`;
      const results = t.results(repeated(['lock', [key, 'me', 'a', 1], 0]));
      expect(sizeOf(results)).toBeLessThan(sizeMax);
      expect(results.at(-1)).toMatchObject({
        code: 'reserved-key',
        message: expect.stringMatching(/Upgrade this process$/),
      });
    },
  );

  it('runs only the first few of many repetitions of a large call, and leaves the rest for the next batch', () => {
    const t = replica();
    const results = t.results(repeated(['put', ['k'.repeat(500_000), 0], 1]));
    expect(results.length).toBeLessThan(20);
    expect(t.machine.model.revision).toBe(1 + results.length);
    expect(t.results(repeated(['put', ['k'.repeat(500_000), 0], 1]), { again: true })).toEqual(
      results,
    );
  });

  it('fits 1,000 pushes of 500 bytes into a single entry', () => {
    const pushes = numbers(1_000).map((at) => [
      'push',
      { queue: 'q', id: `${at}`, group: `${at}` },
      1,
    ]);
    expect(replica().results(pushes, { blob: new Uint8Array(500) })).toHaveLength(1_000);
  });

  it('limits the payload bytes that the queue claims of one batch return', () => {
    const t = replica();
    const queues = numbers(14).map((at) => `q${at}`);
    for (const queue of queues)
      t.send([['push', { queue, id: 'i' }, 1]], { blob: new Uint8Array(3e6) });
    const applied = t.send(queues.map((queue) => claim(queue)))!;
    expect(t.machine.store.respond(applied, 0).length).toBeLessThan(16 * 2 ** 20);
  });

  it('limits repeated range deletions and repeated large step results', () => {
    const t = replica();
    expect(t.results(repeated(['delete-range', { key: 'a', end: 'b' }, 0])).length).toBeLessThan(
      40,
    );
    t.send([['push', { queue: 'q', id: 'i' }, 1]]);
    const held = { queue: 'q', claim: t.results([claim('q')])[0]![0].grants[0] };
    const step = { ...held, step: { kind: 'step', name: 's', occurrence: 0 } };
    t.send([['step', { ...step, result: '1'.repeat(1e6) }, 0]]);
    expect(sizeOf(t.results(repeated(['step', step, 0])))).toBeLessThan(10e6);
  });

  it('truncates or rejects long texts that a queue item would store', () => {
    const t = replica();
    const long = '1'.repeat(300_000);
    t.send([['push', { queue: 'q', id: 'i', trace: long }, 1]]);
    const held = { queue: 'q', claim: t.results([claim('q', { by: long })])[0]![0].grants[0] };
    expect(
      t.results([
        ['progress', { ...held, progress: long }, 0],
        ['complete', { ...held, result: long }, 0],
        ['fail', { ...held, policy, error: long, stack: long }, 0],
      ]),
    ).toMatchObject([{ code: 'request-too-large' }, { code: 'request-too-large' }, [false, 1, 0]]);
    expect(Math.max(...t.rows().map(([, row]) => row.length))).toBeLessThan(40_000);
  });

  it('expires very long keys without copying them into the index of expiry timers', () => {
    const t = replica();
    const keys = numbers(3).map((at) => `${at}`.repeat(50_000));
    t.send(keys.map((key) => ['put', [key, 100], 1]));
    t.send([
      ['write', { changes: { deletes: [keys[0]] } }, 0],
      ['put', [keys[1], 500], 1],
    ]);
    expect(t.rows().find(([key]) => key === '#key-timers')![1].length).toBeLessThan(100);
    t.tick(100);
    expect(t.machine.model.keyCount).toBe(1);
    t.tick(400);
    expect(t.machine.model.keyCount).toBe(0);
    expect(t.rows().filter(([key]) => /^#(ttl|alias\/|timers)/.test(key))).toEqual([]);
  });

  it("ignores a push that reuses a finished item's id, and cleans up duplicates left by release 0.3", () => {
    const t = replica(released);
    const pushAndCancel = [
      ['push', { queue: 'q', id: 'i' }, 1],
      ['cancel', { queue: 'q', id: 'i' }, 0],
    ];
    t.send([...pushAndCancel, ...pushAndCancel]);
    t.state.features = allFeatures;
    expect(t.results(pushAndCancel)[1]![0]).toBe(false);
    t.tick(2 * 86_400_000);
    expect(t.rows().filter(([key]) => key.includes('queue'))).toEqual([]);
  });
});

describe('an exception that only one member hits while applying a log entry', () => {
  const add = ['counter-add', ['quorate/counter/c', 1], 0];
  const failures = [
    [allFeatures, new TypeError('a host library replaced a built-in')],
    [released, new RangeError('Array buffer allocation failed')],
    [released, new QuorateError('disk-failed', 'the disk failed')],
  ] as const;

  it.each(failures)(
    'propagates from apply(), instead of becoming the replicated result of a call or timer (%#)',
    (features, failure) => {
      for (const act of ['call', 'timer']) {
        const t = replica(features);
        t.send([['put', ['k', 10], 1]]);
        vi.spyOn(t.machine.store.records, act === 'call' ? 'set' : 'delete').mockImplementation(
          (key: string) => {
            if (/^(quorate|#ttl)/.test(key)) throw failure;
          },
        );
        const entry = act === 'call' ? () => t.send([add]) : () => t.tick(10);
        const apply = vi.spyOn(t.machine, 'apply');
        expect(entry).toThrow(failure);
        expect(apply.mock.results).toMatchObject([{ type: 'throw' }]);
      }
    },
  );

  it('propagates from apply() when a listener threw it, instead of failing a command that has taken effect', () => {
    const t = replica();
    t.machine.onApplied(() => {
      throw new QuorateError('compacted', 'a watch failed');
    });
    expect(() => t.apply({ type: 'lease-grant', id: 11n, ttlSeconds: 10 })).toThrow(
      /a watch failed/,
    );
  });
});

describe('access control', () => {
  it.each([allFeatures, released])(
    'does not reveal whether a forbidden key exists to a batch that reuses a sequence number (%#)',
    (features) => {
      const t = replica(features);
      t.enableAuth();
      t.send([['put', ['secret/present', 0], 1]]);
      t.send([['unlock', ['app/x', 5], 0]], { user: 'app' });
      const [present, absent] = ['secret/present', 'secret/absent'].map((key) =>
        t.machine.store.respond(
          t.send([['lock', [key, '', 'a', 10_000], 0]], { user: 'app', again: true }),
          0,
        ),
      );
      expect(present).toEqual(absent);
    },
  );

  it.each([
    ['app', ['put', ['app/k', 0], 1]],
    ['app', ['write', { changes: { deletes: ['app/k'] } }, 0]],
    ['quorate/queue/p', ['push', { queue: 'p', id: 'i' }, 1]],
    ['quorate/queue/p', claim('p')],
    ['quorate/lock/a', ['lock', ['quorate/lock/a/1', '', 'a', 1], 0]],
  ])('checks permissions again when a call is retried (%s, %j)', (prefix, call) => {
    const t = replica();
    t.enableAuth();
    const first = t.results([call], { user: 'app' });
    expect(t.results([call], { user: 'app', again: true })).toEqual(first);
    const range = { key: toBytes(`${prefix}/`), rangeEnd: toBytes(`${prefix}0`) };
    t.apply({ type: 'auth', command: { type: 'role-revoke-permission', name: 'app', ...range } });
    expect(t.results([call], { user: 'app', again: true })).toMatchObject([
      { code: 'access-denied', maybeApplied: true },
    ]);
  });

  it.each(['running', 'idle'])(
    'stops a user without access to a queue from revoking or reusing the session of its %s worker',
    (kind) => {
      const t = replica();
      t.enableAuth();
      if (kind === 'running') t.send([['push', { queue: 'q', id: 'i' }, 1]]);
      t.send([claim('q')]);
      const revoke = { type: 'lease-revoke', id: 10n } as const;
      expect(t.apply(revoke, 'app')).toMatchObject({ error: { code: 'access-denied' } });
      expect(t.results([claim('p')], { user: 'app' })).toMatchObject([{ code: 'access-denied' }]);
      expect(t.apply(revoke).ok).toBe(true);
      expect(t.rows().filter(([key]) => key.startsWith('#worker'))).toEqual([]);
    },
  );

  it('still accepts a cross-role lease revocation when it replays a log of release 0.3', () => {
    const t = replica(released);
    t.enableAuth();
    t.send([['push', { queue: 'q', id: 'i' }, 1], claim('q')]);
    expect(t.apply({ type: 'lease-revoke', id: 10n }, 'app').ok).toBe(true);
  });
});
