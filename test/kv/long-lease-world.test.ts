/** What is left of a long lease is noted in the log every five minutes, which take no time in a simulated world. */
import { expect, test } from 'vitest';
import type { Kv } from '../../src/kv/api.ts';
import { openKv } from '../../src/kv/open-kv.ts';
import { openMemberOn } from '../../src/member/open-member.ts';
import type { Ports } from '../../src/ports/ports.ts';
import { World } from '../../src/sim/world.ts';

const id = 7n;
const ttlSeconds = 3600;

type Life = (kv: Kv, untilNoted: () => Promise<void>) => Promise<unknown>;

/** Runs one member for each of its lives, with a loss of power behind each; answers what they found. */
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
  // Behind all that was proposed on the way.
  await kv.leaseGrant({ id: 0n, ttlSeconds });
  return (await kv.status()).raftIndex - before.raftIndex - 1;
}

test('the next leader goes on with what was left, until the lease is kept alive', async () => {
  const found = await live(grantAndWait, minutesLeft, entriesOfTenRenewals, minutesLeft);
  expect(found).toEqual([undefined, 55, 1, 60]);
});

test('only the first renewal after a note takes an entry', async () => {
  const first: Life = (kv, untilNoted) =>
    grantAndWait(kv, untilNoted).then(() => entriesOfTenRenewals(kv));
  expect(await live(first, minutesLeft, entriesOfTenRenewals)).toEqual([1, 60, 0]);
});
