/** The rules of level 0.9, in a simulated cluster that begins on the code of release 0.8, and goes through 0.9. */

import { expect, onTestFinished, test } from 'vitest';
import * as current from '../../../src/index.ts';
import { defaultRetention } from '../../../src/primitives/queue/queue-state.ts';
import { json, type Store } from '../../../src/store.ts';
import { latestRelease, releasedCheckout } from '../../compat/released.ts';
import { captureWarnings } from '../../member/warnings.ts';
import { Page } from '../../store/support/output-rig.ts';
import { numbers } from '../../store/support/rig.ts';
import { ClusterWorld, type Replica, type ReplicaOptions } from '../rigs/cluster-world.ts';
import { releasedBuild } from '../rigs/released-build.ts';

const options = { sessionTtlMs: 2_000, cluster: { recover: 'auto', leaseMs: 3_000 } } as const;
const mailsToSend = 3_000;

/** Release 0.8 ignores the `prefix`. */
const catalogOf = ({ machine, orderedMap }: typeof current) =>
  machine({
    state: { rows: orderedMap<string, number>() },
    commands: {
      count({ rows }) {
        rows.set('a', 1).set('b', 2);
        return [...rows.range({ prefix: 'a' })].length;
      },
    },
  });
const till = current.machine({
  state: { cents: 0 },
  commands: { add: (state, cents: number) => (state.cents += cents) },
});

class Shop {
  readonly cluster: ClusterWorld;
  /** How often each effect has happened. */
  readonly effects = new Map<string, number>();
  /** The customer that was first charged under each idempotency key. */
  readonly charged = new Map<string, string>();
  mails = 0;
  readonly #catalogs = new Map<Store, Promise<{ commands: { count(): Promise<number> } }>>();
  readonly #answers = new Map<string, string>();
  #rounds = 0;

  constructor(seed: number) {
    this.cluster = new ClusterWorld(seed);
    this.cluster.onReady = (replica) => this.#work(replica);
  }

  get store(): Store {
    return this.cluster.running.at(-1)!.store!;
  }

  async deploy(given: ReplicaOptions): Promise<void> {
    const { cluster } = this;
    for (const old of cluster.running) {
      await cluster.scaleUp(1, given);
      await cluster.run(cluster.stop(old));
    }
  }

  /** Checks what holds at every level. With `isNew`, also what needs level 0.9. */
  async check(isNew: boolean): Promise<void> {
    const { cluster, store } = this;
    const round = ++this.#rounds;
    await cluster.run(store.put(`code/${round}`, 'x', { ttlMs: 1_000 }));
    await cluster.run(store.queue('payouts', json(), { attempts: 1 }).push(`payout ${round}`));
    await cluster.run(store.queue('orders').push('first order', { id: 'first' }));
    await cluster.pass(3_000);
    expect(await cluster.run(store.get(`code/${round}`))).toBeUndefined();
    expect(this.effects.get('first order')).toBe(1);
    const catalog = await cluster.run(this.#catalogs.get(store)!);
    expect(await cluster.run(catalog.commands.count())).toBe(isNew ? 1 : 2);
    await this.#checkOutput(`answer ${round}`, isNew);
    if (!isNew) return;
    expect(this.effects.get(`payout ${round}`)).toBe(1);
    await cluster.run(store.workflow('totals').push(null, { id: `total ${round}` }));
    expect(await cluster.run(store.workflow('totals').result(`total ${round}`))).toEqual([1]);
    const { commands } = await cluster.run(store.machine('till', till));
    expect(await cluster.run(commands.add(5, { idempotencyKey: 'sale' }))).toBe(5);
    await expect(cluster.run(commands.add(6, { idempotencyKey: 'sale' }))).rejects.toThrow(
      'reused',
    );
    const second = () => store.lock('pool', () => {}, { permits: 3, waitMs: 500 });
    await expect(cluster.run(store.lock('pool', second))).rejects.toMatchObject({
      code: 'lock-taken',
    });
  }

  /** Below the level, a write fails its attempt and stores nothing that 0.8 could not open. */
  async #checkOutput(id: string, isNew: boolean): Promise<void> {
    const { cluster } = this;
    const answers = this.store.queue('answers');
    if (cluster.running.at(-1)!.options.build !== undefined) return;
    await cluster.run(answers.push(null, { id, attempts: 2 }));
    const page = await cluster.run(new Page().follow(answers, id));
    if (!isNew) return expect(page.error).toMatchObject({ code: 'native-store-required' });
    expect([page.values, page.log.at(-1)]).toEqual([['one 2', 'two 2'], 'end completed']);
    this.#answers.set(id, page.events.at(-2)!.cursor);
    // The cursors of earlier rounds have been through a restart or a recovery.
    for (const [earlier, cursor] of this.#answers) {
      const resumed = await cluster.run(
        Object.assign(new Page(), { cursor }).follow(answers, earlier),
      );
      expect(resumed.log).toEqual(['end completed']);
    }
  }

  #note(effect: unknown): void {
    this.effects.set(String(effect), (this.effects.get(String(effect)) ?? 0) + 1);
  }

  #work({ store: given, options: { build }, ports }: Replica): void {
    const store = given!;
    const sleep = (ms: number) => new Promise<void>((resolve) => ports!.clock.after(ms, resolve));
    const catalog = catalogOf((build ?? current) as typeof current);
    this.#catalogs.set(store, store.served!.member.group('catalog', catalog));
    void store.workflow('totals').work(async (_, run) => {
      const totals = await run.step('sum', () => new Map([['a', 1]]));
      await run.sleep('rest', 5_000);
      return [...totals.values()];
    });
    void store.queue('answers').work(async (_, { output, attempt }) => {
      for (const word of ['one', 'two']) await output.write(`${word} ${attempt}`);
      if (attempt === 1) throw new Error('the model is overloaded');
    });
    void store.queue('orders').work((order) => this.#note(order));
    void store.queue('payouts').work((payout) => {
      this.#note(payout);
      throw new Error('the bank is down');
    });
    void store.queue('newsletters').work(async (_, { signal }) => {
      for (; this.mails < mailsToSend && !signal.aborted; this.mails++) await sleep(20);
      // Release 0.8 would record a return as success.
      if (build !== undefined) signal.throwIfAborted();
    });
    void store.workflow('locked').work(async (_, run) => {
      for (const name of ['before', 'after']) {
        await store.lock('stock', () => run.step(name, () => this.#note(name)));
        if (name === 'before') await run.waitFor('go');
      }
    });
    const charges = store.queue<string>('charges');
    void store.queue('billing').work((_, { writes }) => {
      const billed = [...this.charged.values()];
      for (const customer of 'abcdefghij')
        if (!billed.includes(customer)) writes.push(charges, customer);
    });
    void charges.work(async (customer, { id }) => {
      if (!this.charged.has(id)) this.charged.set(id, customer);
      await sleep(20);
    });
  }
}

test.for([1, 2])(
  'jobs and keys stay right through an upgrade, a rollback, a restart and a recovery (seed %i)',
  async (seed, context) => {
    captureWarnings();
    const build = await releasedBuild(await releasedCheckout(context, '5f9d711c'));
    // Fewer items than this complete before the level is active, so those entries replay as 0.8 applied them.
    const { count } = defaultRetention;
    Object.assign(defaultRetention, { count: 20 });
    onTestFinished(() => void Object.assign(defaultRetention, { count }));
    const shop = new Shop(seed);
    const { cluster } = shop;
    await cluster.scaleUp(3, { ...options, build });
    await cluster.run(shop.store.workflow('locked').push(null, { id: 'run' }));
    await cluster.run(shop.store.queue('newsletters').push(null, { id: 'letter' }));
    await cluster.run(shop.store.put('old', 'x', { ttlMs: 200_000 }));
    const oldEndsMs = cluster.world.nowMs + 200_000;
    await shop.check(false);

    const previous = await releasedBuild(await releasedCheckout(context, latestRelease));
    const old = { ...options, build: previous };
    for (const next of [old, options, old]) {
      await shop.deploy(next);
      await shop.check(false);
      expect((await cluster.status()).release).toBe('0.8');
    }
    await shop.deploy({ ...options, cluster: { ...options.cluster, rollbackWindowMs: 0 } });
    await cluster.until(() => cluster.voters.every(({ member }) => member!.engine.has('kept-ids')));
    await shop.deploy(options);
    await cluster.run(shop.store.queue('orders').pushMany(numbers(30).map((value) => ({ value }))));
    await shop.check(true);
    expect(await cluster.run(shop.store.queue('orders').get('first'))).toBeUndefined();
    await cluster.run(shop.store.workflow('locked').send('run', 'go'));
    await cluster.run(shop.store.workflow('locked').result('run'));
    await cluster.run(shop.store.queue('newsletters').result('letter'), 120_000);
    expect([shop.mails, shop.effects.get('before'), shop.effects.get('after')]).toEqual([
      mailsToSend,
      1,
      1,
    ]);

    const crashed = cluster.running;
    for (const replica of crashed) cluster.kill(replica, 'lost');
    await cluster.run(Promise.all(crashed.map((replica) => cluster.start({}, replica).opened)));
    await shop.check(true);

    await cluster.run(shop.store.flush(() => shop.store.queue('billing').push(null)));
    await cluster.until(() => shop.charged.size >= 5);
    for (const replica of cluster.running) cluster.kill(replica);
    await cluster.scaleUp(3, options);
    await cluster.pass(Math.max(10_000, oldEndsMs + 1_000 - cluster.world.nowMs));
    expect([...shop.charged.values()].sort().join('')).toBe('abcdefghij');
    await shop.check(true);
    expect(await cluster.run(shop.store.get('old'))).toBeUndefined();
  },
);
