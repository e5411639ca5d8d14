/** Embedded stores, an operator and connected stores on virtual time. */
import { connectOn } from '../../../../src/client/client.ts';
import type { EngineSettings } from '../../../../src/engine/settings.ts';
import { type Operator, operateMembers } from '../../../../src/operator/operator.ts';
import { type Logger, silentLogger } from '../../../../src/ports/logger.ts';
import { World } from '../../../../src/sim/world.ts';
import type { Served } from '../../../../src/store/backends/backend.ts';
import { openBackend } from '../../../../src/store/backends/embedded/open-backend.ts';
import type { OpenStoreOptions } from '../../../../src/store/backends/embedded/open-options.ts';
import type { StoreOptions } from '../../../../src/store/backends/store-options.ts';
import { connectMembersOn } from '../../../../src/store/connect.ts';
import type { Store } from '../../../../src/store/store.ts';
import { storeOn } from '../../../../src/store/store-on.ts';

export interface Instance extends Served {
  readonly store: Store;
}

export const peersOf = (names: Iterable<string>) =>
  [...names].map((name) => ({ name, address: `${name}:7000` }));

export class MembershipWorld {
  readonly world: World;
  /** Logged errors, as `host: message`. */
  readonly errors: string[] = [];
  /** The settings of the members that start from now on. */
  engine: Partial<EngineSettings> = { hashCheckEntries: 20, hashCheckMs: 500 };
  /** Their options. */
  #operators = 0;

  constructor(seed = 1) {
    this.world = new World({ seed, trap: true });
  }

  /** Starts or restarts the store on a host. */
  start(host: string, more: Partial<OpenStoreOptions> = {}): Promise<Instance> {
    const error = (fields: { err?: unknown }, text: string): void =>
      void this.errors.push(`${host}: ${text}${fields.err ? ` (${fields.err})` : ''}`);
    const logger: Logger = { ...silentLogger, error, child: () => logger };
    const address = { listen: '0.0.0.0:7000', advertise: `${host}:7000` };
    const options = {
      name: host,
      dataDir: '',
      secret: 'shared',
      logger,
      ...address,
      ...more,
    };
    const node = this.world.node(host);
    if (node.running) node.crash({ power: 'kept' });
    return new Promise((resolve, reject) => {
      node.run((ports) => {
        openBackend(ports, options, { engine: this.engine })
          .then(async (backend) => ({ ...backend.served!, store: await storeOn(backend, options) }))
          .then(resolve, reject);
      });
      node.restart();
    });
  }

  cluster(names: Iterable<string>): Promise<Instance[]> {
    const peers = peersOf(names);
    return this.run(Promise.all(peers.map(({ name }) => this.start(name, { peers }))));
  }

  operator(host: string): Promise<Operator> {
    const instance = `operator-${++this.#operators}`;
    return this.run(
      new Promise((resolve) => {
        this.world.node(instance).run((ports) => {
          const client = connectOn(ports, { endpoints: [`${host}:7000`], secret: 'shared' });
          resolve(operateMembers(ports, client, { instance }));
        });
      }),
    );
  }

  connect(host: string, options: StoreOptions = {}): Promise<Store> {
    const name = `client-${++this.#operators}`;
    return this.run(
      new Promise((resolve) => {
        this.world.node(name).run((ports) => {
          const client = connectOn(ports, { endpoints: [`${host}:7000`], secret: 'shared' });
          resolve(connectMembersOn(ports, { ...options, name, client, logger: silentLogger }));
        });
      }),
    );
  }

  /** Advances time until the promise settles. */
  async run<Value>(promise: Promise<Value>): Promise<Value> {
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
    };
    promise.then(settle, settle);
    await this.world.settleUntil(() => isSettled, { limitMs: 60_000 });
    return promise;
  }

  sleep(durationMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(durationMs, 'sleep', resolve));
  }

  pass(durationMs: number): Promise<void> {
    return this.run(this.sleep(durationMs));
  }

  async names({ store }: Instance): Promise<string[]> {
    return (await this.run(store.members())).map(({ name }) => name).sort();
  }
}
