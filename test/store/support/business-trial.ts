/**
 * The business beside the random programs of `effect-trial.ts`: orders that are refunded and retried,
 * a billing run whose list changes, events from send-or-start, and items of a newer version. Its ledger
 * requires that no key covers two effects, that nothing acknowledged is lost, and that money balances.
 */
import { json, PermanentError, type Store, type WorkflowRun } from '../../../src/store.ts';
import { all } from './virtual-cluster.ts';

interface Surroundings {
  below(max: number): number;
  problem(text: string): void;
  /** How many recoveries there have been. */
  epoch(): number;
}

const price = 500;
const keepFailed = { count: 1 };
const forever = (): Promise<never> => new Promise(() => {});

export class BusinessTrial {
  readonly #world: Surroundings;
  /** The payment provider, which ignores a key that it has seen. */
  readonly #payments = new Map<string, string>();
  readonly #balances = new Map<string, number>();
  readonly #served = new Set<string>();
  readonly #accepted = new Set<string>();
  readonly #handled = new Map<string, { key: string; epoch: number }>();
  readonly #eventOfKey = new Map<string, string>();
  readonly #customers: string[];
  readonly #usesChildren: boolean;
  readonly #loops: boolean;
  /** The events of the transaction yield to `keepFailed`, so a program that must lose none has only one of the two. */
  readonly #limitsFailedRuns: boolean;
  #failuresLeft: number;
  #isRepaired = false;
  #isDown = false;
  #count = 0;

  constructor(world: Surroundings) {
    this.#world = world;
    this.#customers = Array.from({ length: 2 + world.below(4) }, (_, at) => `customer ${at}`);
    this.#usesChildren = world.below(2) === 0;
    this.#loops = world.below(2) === 0;
    this.#failuresLeft = world.below(2);
    this.#limitsFailedRuns = this.#customers.length % 2 === 0;
  }

  async begin(client: Store): Promise<void> {
    await client.workflow('orders').push(null, { id: 'order' });
    await client.workflow('billing').push(null, { id: 'May' });
  }

  work(store: Store, replica: { readonly isDead: boolean; readonly isNew: boolean }): void {
    const step = <Result>(run: WorkflowRun, name: string, work: (key: string) => Result) =>
      run.step(name, ({ id }) => (replica.isDead ? forever() : work(id)));
    const options = { attempts: 50, retryMs: 20 };
    const charges = store.workflow('charges', json<string>(), options);
    void charges.work((who, run) => step(run, 'charge', (key) => this.#charge(key, who)));
    const charge = (run: WorkflowRun, who: string) =>
      this.#usesChildren
        ? run.invoke('charge', charges, who)
        : step(run, 'charge', (key) => this.#charge(key, who));

    void store.workflow('orders', json(), options).work(async (_, run) => {
      await charge(run, 'order');
      try {
        await step(run, 'ship', () => this.#ship());
      } catch (error) {
        await step(run, 'refund', (key) => this.#book(key, 'order', -price));
        throw error;
      }
    });

    void store.workflow('billing', json(), options).work(async (_, run) => {
      const due = await step(run, 'load', () => this.#due());
      await run.map('bill', due, async (who) => {
        await charge(run, who);
        await step(run, 'serve', () => void this.#served.add(who));
      });
    });

    const inbox = store.workflow('inbox', json(), {
      ...options,
      ...(this.#limitsFailedRuns && { keepFailed }),
    });
    void inbox.work(async (_, run) => {
      const event = await run.waitFor<string>('entry', { timeoutMs: 300 });
      if (event !== undefined) await step(run, 'book', (key) => this.#handle(key, event));
      if (event !== undefined && this.#loops) return run.continueAsNew(null);
      return run.sleep('linger', 200);
    });

    void this.#mails(store, Number(replica.isNew)).work((mail) => {
      if (replica.isDead) return forever();
      return void this.#handled.set(mail, { key: mail, epoch: 0 });
    });
  }

  /** Sends events and pushes items. Call it before a backup, since a recovery may drop later writes. */
  async send(client: Store): Promise<void> {
    const { below } = this.#world;
    const inbox = client.workflow('inbox');
    this.#isDown = below(3) === 0;
    for (let left = below(4); left > 0; left--) {
      const isRepeat = this.#count > 0 && below(4) === 0;
      const event = `event ${isRepeat ? below(this.#count) : this.#count++}`;
      const idempotencyKey = event;
      if (below(2) === 0 || this.#limitsFailedRuns)
        await inbox.sendOrStart('ada', 'entry', event, { start: null, idempotencyKey });
      else
        await client.transaction((tx) => {
          tx.push(inbox, null, { id: 'ada', ifExists: 'replace-finished' });
          tx.send(inbox, 'ada', 'entry', event, { idempotencyKey });
        });
      this.#accepted.add(event);
    }
    const mail = `mail ${this.#accepted.size}`;
    await this.#mails(client, 1).push(mail);
    this.#accepted.add(mail);
  }

  /** Repairs every fault, retries what has failed as an operator would, and checks the books. */
  async finish(client: Store, settle: () => Promise<void>): Promise<void> {
    const { problem } = this.#world;
    const [orders, inbox] = [client.workflow('orders'), client.workflow('inbox')];
    this.#isRepaired = true;
    this.#isDown = false;
    await client.workflow('billing').retry('May', { from: 'load' });
    for (const queue of [inbox, this.#mails(client, 1)])
      for (const { id } of await all(queue.failed())) await queue.retry(id);
    do {
      await orders.retry('order', { from: 'charge' }).catch((error) => {
        if (!error.details?.steps?.includes('refund')) throw error;
        return orders.retry('order', { from: 'charge', keys: 'new' });
      });
      await settle();
    } while ((await orders.get('order'))?.state === 'failed');

    const waiting = new Set((await inbox.get('ada'))?.events?.map(({ value }) => value));
    for (const each of this.#accepted)
      if (!this.#handled.has(each) && !waiting.has(each)) problem(`${each} is lost`);
    for (const who of ['order', ...this.#customers]) {
      const paid = this.#balances.get(who) ?? 0;
      if (!this.#served.has(who)) problem(`${who} was not served`);
      if (paid !== price) problem(`money does not balance: ${who} has paid ${paid} of ${price}`);
    }
  }

  #mails(store: Store, version: number) {
    const options = { attempts: 50, version, versionTimeoutMs: 200, keepFailed };
    return store.queue('mails', json<string>(), options);
  }

  /** After the repair, the list is shorter, has another order, and has a new customer. */
  #due(): string[] {
    if (!this.#isRepaired) return this.#customers;
    this.#customers.push('a new customer');
    return this.#customers.filter((who) => !this.#served.has(who)).reverse();
  }

  #charge(key: string, who: string): void {
    if (!this.#isRepaired && /[13]$/.test(who)) throw new PermanentError('no tax rate');
    this.#book(key, who, price);
  }

  #ship(): void {
    if (!this.#isRepaired || this.#failuresLeft-- > 0) throw new PermanentError('no carrier');
    this.#served.add('order');
  }

  #book(key: string, who: string, cents: number): void {
    const effect = `${cents} from ${who}`;
    const known = this.#payments.get(key);
    if (known === undefined) this.#balances.set(who, (this.#balances.get(who) ?? 0) + cents);
    else if (known !== effect) this.#world.problem(`one key covers ${known} and ${effect}`);
    this.#payments.set(key, effect);
  }

  /** Which run reads an event depends on timing, so keys are compared only between recoveries. */
  #handle(key: string, event: string): void {
    if (this.#isDown) throw new PermanentError('the database is down');
    const { problem } = this.#world;
    const epoch = this.#world.epoch();
    const earlier = this.#handled.get(event);
    if (earlier?.epoch === epoch && earlier.key !== key) problem(`${event} was handled twice`);
    const other = this.#eventOfKey.get(`${epoch} ${key}`) ?? event;
    if (other !== event) problem(`one key covers ${other} and ${event}`);
    this.#eventOfKey.set(`${epoch} ${key}`, event);
    this.#handled.set(event, { key, epoch });
  }
}
