/**
 * A long lease's remaining TTL is checkpointed in the log every five minutes. These tests use
 * virtual time.
 */
import { expect, test } from 'vitest';
import type { Kv } from '../../src/kv/api.ts';
import { openKv } from '../../src/kv/open-kv.ts';
import { openMemberOn } from '../../src/member/open-member.ts';
import type { Ports } from '../../src/ports/ports.ts';
import { World } from '../../src/sim/world.ts';

const id = 7n;
const ttlSeconds = 3600;

type Life = (kv: Kv, untilNoted: () => Promise<void>) => Promise<unknown>;

/**
 * Runs each step in a new incarnation of one member, with a power loss after each. Returns their
 * results.
 */
async function live(...lives: readonly Life[]): Promise<unknown[]> {
  const world = new World({ seed: 1 });
  const node = world.node('a');
  const found: unknown[] = [];
  const begin = async (ports: Ports): Promise<unknown> => {
    const peers = [{ name: 'a', address: 'a:7000' }];
    const member = await openMemberOn(ports, { name: 'a', dataDir: '', peers });
    const kv = await openKv({ member, ports, logger: ports.logger, electionTimeoutMs: 1000 });
    return lives[found.length]!(kv, () => new Promise((done) => ports.clock.after(310_000, done)));
  };
  const note = (outcome: unknown): number => found.push(outcome);
  node.run((ports) => void begin(ports).then(note, note));
  for (const at of lives.keys()) {
    if (at > 0) node.restart();
    await world.settleUntil(() => found.length > at, { limitMs: 1_000_000 });
    node.crash({ power: 'lost' });
  }
  return found;
}

const grantAndWait: Life = (kv, untilNoted) => kv.leaseGrant({ id, ttlSeconds }).then(untilNoted);

async function minutesLeft(kv: Kv): Promise<number> {
  return Math.round((await kv.leaseTimeToLive({ id, keys: false })).ttlSeconds / 60);
}

async function entriesOfTenRenewals(kv: Kv): Promise<number> {
  await minutesLeft(kv);
  const before = await kv.status();
  for (let time = 0; time < 10; time++) await kv.leaseKeepAlive(id);
  // This grant commits after any entry that the renewals proposed, so the count includes them all.
  await kv.leaseGrant({ id: 0n, ttlSeconds });
  return (await kv.status()).raftIndex - before.raftIndex - 1;
}

test('a restarted leader continues a long lease from its checkpointed remaining TTL, and a renewal restores the full TTL', async () => {
  const found = await live(grantAndWait, minutesLeft, entriesOfTenRenewals, minutesLeft);
  expect(found).toEqual([undefined, 55, 1, 60]);
});

test('only the first renewal of a lease after a checkpoint of its remaining TTL writes a log entry', async () => {
  const first: Life = (kv, untilNoted) =>
    grantAndWait(kv, untilNoted).then(() => entriesOfTenRenewals(kv));
  expect(await live(first, minutesLeft, entriesOfTenRenewals)).toEqual([1, 60, 0]);
});
