/** Stored schedules keep their promises through simulated deploys and faults, and each check catches a planted bug. */
import { afterEach, expect, it, vi } from 'vitest';
import type { Changes } from '../../../src/primitives/changes.ts';
import { Executor } from '../../../src/store/runtime/executor.ts';
import { sized } from '../../soak/sized.ts';
import { runScheduleDeploys } from '../rigs/schedule-deploys.ts';

afterEach(() => void vi.restoreAllMocks());

it('no due time is doubled or lost through deploys, crashes, lost messages, a full store and restores', async () => {
  const covered = new Set<string>();
  for (let seed = 1; seed <= sized({ short: 2, full: 100 }); seed++) {
    const { violations, seen } = await runScheduleDeploys(seed);
    expect(violations, `seed ${seed}`).toEqual({});
    for (const each of seen) covered.add(each);
  }
  expect([...covered].sort()).toEqual(['delete', 'full store', 'pause', 'skip']);
});

type Commit = { changes: Required<Changes>; unchanged: unknown };
type Send = (args: Commit | Partial<Commit>, blobs: readonly Uint8Array[]) => Promise<unknown>;
type Bug = (commit: Commit, blobs: readonly Uint8Array[], send: Send) => Promise<unknown>;

/** Lets `bug` send the transactions that push an item. */
function inFirings(bug: Bug): void {
  const { run } = Executor.prototype;
  vi.spyOn(Executor.prototype, 'run').mockImplementation(function (
    this: Executor,
    rule,
    args,
    limits,
    blobs,
  ) {
    const send: Send = (changed, sent) => run.call(this, rule, changed, limits, sent);
    const isFiring = rule.name === 'write' && Object(args).changes.pushes?.length > 0;
    return (isFiring ? bug(args as Commit, blobs!, send) : send(args as Commit, blobs!)) as never;
  });
}

it.each<[string, string, Bug]>([
  [
    'stopped',
    'the commit ignores what was read',
    ({ changes }, blobs, send) => send({ changes }, blobs),
  ],
  [
    'counted',
    'the push commits on its own',
    async ({ changes: { pushes, ...keys }, unchanged }, blobs, send) => {
      await send({ changes: { pushes } as never }, blobs.slice(-1));
      return send({ changes: keys as never, unchanged }, blobs.slice(0, -1));
    },
  ],
  [
    'once',
    'a push is repeated',
    async (commit, blobs, send) => {
      const reply = await send(commit, blobs);
      for (let left = 3; left > 0; left--)
        await send({ changes: { pushes: commit.changes.pushes } as never }, blobs.slice(-1));
      return reply;
    },
  ],
  [
    'alive',
    'the next time is not indexed',
    ({ changes, unchanged }, blobs, send) =>
      send({ changes: { ...changes, puts: changes.puts!.slice(0, 1) }, unchanged }, [
        blobs[0]!,
        blobs.at(-1)!,
      ]),
  ],
])('the check "%s" notices that %s', async (check, _, bug) => {
  inFirings(bug);
  const found = new Set<string>();
  for (let seed = 1; seed <= 10 && !found.has(check); seed++)
    for (const name of Object.keys(
      (await runScheduleDeploys(seed, ['partition', 'crash'])).violations,
    ))
      found.add(name);
  expect(found).toContain(check);
});
