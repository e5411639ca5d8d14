/** A service that uses all local calls on a simulated cluster, while faults happen. */

import { LocalSessions } from '../../../../src/adapters/express-session/local-sessions.ts';
import type { SessionContent } from '../../../../src/adapters/express-session/stored-sessions.ts';
import { QuorateError } from '../../../../src/base/errors.ts';
import { sleep } from '../../../../src/ports/sleep.ts';
import { localStateOf } from '../../../../src/store/local/local-state.ts';
import { json } from '../../../../src/store/values/formats.ts';
import { ClusterWorld, type Replica } from '../../../cluster/rigs/cluster-world.ts';
import { costMax, LocalCheckers, limits, staleMs } from './local-checkers.ts';

export const faultKinds = ['crash', 'pause', 'partition', 'resets', 'recovery', 'restore'] as const;
export type FaultKind = (typeof faultKinds)[number];

type Data = SessionContent & { count: number };

interface Browser {
  readonly id: string;
  readonly createdMs: number;
  stamp: string | undefined;
  count: number;
  isRevoked?: boolean;
  /** The replica that serves its request, because its requests do not overlap. */
  busyOn?: Replica | undefined;
}

const options = { cluster: { recover: 'auto' } } as const;
const loadMs = 20;

export class LocalWorld {
  readonly cluster: ClusterWorld;
  readonly #checkers = new LocalCheckers(() => this.cluster.world.nowMs);
  readonly #below: (count: number) => number;
  readonly #browsers: Browser[] = [];
  readonly #versions = [0, 0, 0];
  readonly #subscriptions = new Map<Replica, Map<number, unknown>>();
  #lastId = 0;
  #resumedMs = 0;

  constructor(seed: number) {
    this.cluster = new ClusterWorld(seed);
    const random = this.cluster.world.randomFor('local calls');
    this.#below = (count) => random.below(count);
  }

  /** @returns the broken promises */
  async run(faults: readonly FaultKind[], size = 3): Promise<Record<string, string>> {
    const { cluster } = this;
    const checkers = this.#checkers;
    await cluster.scaleUp(size, options);
    await cluster.until(() => cluster.voters.length === 3);
    await cluster.pass(3_000);
    cluster.onReady = (replica) => this.#serve(replica);
    for (const replica of cluster.running) this.#serve(replica);
    await cluster.pass(2 * limits.perMs);
    for (const kind of faults)
      await checkers.during(kind === 'recovery' || kind === 'restore', async () => {
        await this.#inject(kind);
        const started = Array.from(
          { length: size - cluster.running.length },
          () => cluster.start(options).opened,
        );
        await cluster.run(Promise.all(started), 300_000);
        await cluster.run(
          Promise.all(cluster.running.map(({ store }) => store!.get('k', { timeoutMs: 120_000 }))),
          130_000,
        );
        await cluster.pass(8_000);
      });
    for (const last of this.#subscriptions.values()) last.clear();
    await cluster.pass(1_000);
    for (const replica of cluster.running) {
      checkers.check(
        'subscriptions resume',
        this.#subscriptions.get(replica)!.size === size,
        replica.name,
      );
      for (const { feed, kind } of localStateOf(replica.store!.core).copies)
        checkers.check('copies are used', feed.ageMs < 2_500, [replica.name, kind]);
    }
    // A recovery replaces every session, and a hit needs a second visit to the same replica.
    await cluster.pass(4_000);
    for (const { name, store } of cluster.running)
      for (const { hits, kind } of localStateOf(store!.core).copies)
        checkers.check('copies are used', hits > 0, [name, kind]);
    checkers.checkWindows();
    return Object.fromEntries(checkers.broken);
  }

  async #inject(kind: FaultKind): Promise<void> {
    const { cluster } = this;
    const { running, voters, world } = cluster;
    const members = await cluster.run(voters[0]!.store!.members());
    const leader = voters.find(({ member }) =>
      members.some((each) => each.leader && each.name === member!.name),
    );
    const victim = (this.#below(3) > 0 && leader) || running[this.#below(running.length)]!;
    if (kind === 'crash') return cluster.kill(victim, this.#below(2) ? 'lost' : 'kept');
    if (kind === 'recovery' || kind === 'restore') {
      for (const lost of kind === 'restore' ? running : voters.slice(1)) cluster.kill(lost, 'lost');
      if (kind === 'restore') await cluster.run(cluster.restore({ force: true }), 300_000);
      return;
    }
    if (kind === 'pause') victim.node.pause();
    else if (kind === 'resets') world.network.setFaults({ resetChance: 0.01, delayMs: [1, 30] });
    else
      world.network.partition(
        [victim.name],
        running.map(({ name }) => name),
      );
    await cluster.pass(staleMs + 3_000);
    world.network.heal();
    world.network.setFaults({ resetChance: 0, delayMs: [0.05, 0.3] });
    if (kind !== 'pause') return;
    this.#resumedMs = world.nowMs;
    victim.node.resume();
  }

  #serve(replica: Replica): void {
    const store = replica.store!;
    const { clock } = replica.ports!;
    const checkers = this.#checkers;
    const failed = (error: unknown): void =>
      checkers.check('errors are expected', error instanceof QuorateError, String(error));
    const every = (meanMs: number, work: (startMs: number) => Promise<unknown>): void =>
      void clock.after(this.#below(2 * meanMs), () => {
        every(meanMs, work);
        work(this.cluster.world.nowMs).catch(failed);
      });

    for (const whenLate of ['allow', 'deny'] as const)
      every(150, async (startMs) => {
        const cost = 1 + this.#below(costMax);
        const answer = await store.limiter(whenLate, { ...limits, whenLate }).take('k', { cost });
        checkers.took(replica, whenLate, cost, answer);
        checkers.waited('waitMs', Math.max(startMs, this.#resumedMs), limits.waitMs);
      });

    const cache = store.cache('c', json<number>(), { ttlMs: 600_000, staleMs });
    every(100, async (startMs) => {
      const key = this.#below(this.#versions.length);
      const current = this.#versions[key]!;
      const load = () => sleep(clock, loadMs).then(() => current);
      const version = await cache.getOrSet(`${key}`, load, { tags: [`t${key}`] });
      checkers.read('cache staleMs', `${key}`, version, startMs);
      checkers.waited('cache never waits', Math.max(startMs, this.#resumedMs), loadMs);
    });
    // Each replica leaves most keys alone, because its own invalidations would hide stale values.
    const publisher = ++this.#lastId;
    every(1_000, async () => {
      const key = publisher % this.#versions.length;
      const version = ++this.#versions[key]!;
      await cache.invalidate(version % 2 ? { keys: [`${key}`] } : { tags: [`t${key}`] });
      checkers.replaced(`${key}`, version);
    });

    const channel = store.channel('c', json<[number, number]>());
    const { onGap, received, last } = checkers.subscription();
    this.#subscriptions.set(replica, last);
    let sequence = 0;
    every(150, () => channel.publish([publisher, ++sequence], { timeoutMs: 3_000 }));
    (async () => {
      for await (const { value } of channel.subscribe({ onGap })) received(...value);
    })().catch(failed);

    const sessions = new LocalSessions(store, {
      prefix: 's/',
      ttlMs: 600_000,
      call: { timeoutMs: 300 },
      staleMs,
      bytesMax: 2 ** 20,
    });
    every(100, (startMs) => this.#visit(replica, sessions, startMs));
  }

  async #visit(replica: Replica, sessions: LocalSessions, startMs: number): Promise<void> {
    const checkers = this.#checkers;
    const at = this.#below(12);
    const known = this.#browsers[at];
    const isNew = !known || checkers.mayHaveLost(known.createdMs) || this.#below(60) === 0;
    const browser: Browser = isNew
      ? { id: `${++this.#lastId}`, createdMs: startMs, stamp: undefined, count: 0 }
      : known;
    if (browser.busyOn?.isGone === false) return;
    browser.busyOn = replica;
    const { id, stamp, isRevoked } = browser;
    const visit = { stamp, stamper: (...parts: string[]) => parts.join() };
    const isCertain = () => !checkers.mayHaveLost(browser.createdMs);
    try {
      if (!isNew) sessions.entering = visit;
      const session = isNew ? { count: 0 } : ((await sessions.get(id)) as Data | undefined);
      if (session === undefined) return;
      if (isCertain()) {
        checkers.check('own changes', session.count >= browser.count, [id, session, browser.count]);
        checkers.read('session staleMs', `session ${id}`, 0, startMs);
      }
      // Half of the browsers only read, so that their stamps keep matching an old copy.
      const writes = isNew || (at % 2 === 0 && this.#below(3) === 0);
      if (!isNew && this.#below(12) === 0) {
        // Another request revokes it while this one holds its data.
        await sessions.destroy(id);
        browser.isRevoked = true;
        checkers.replaced(`session ${id}`, 1);
      }
      if (writes) session.count++;
      await sessions.set(id, session);
      if (isNew) this.#browsers[at] = browser;
      if (isRevoked || browser.isRevoked) {
        const found = await sessions.get(id);
        return checkers.check('no revival', found === undefined || !isCertain(), id);
      }
      browser.count = session.count;
      browser.stamp = sessions.stampFor(visit, session) ?? stamp;
    } finally {
      browser.busyOn = undefined;
    }
  }
}
