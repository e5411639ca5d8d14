/** Identical replicas of a store with `cluster`, on virtual time, and the platform that runs them. */

import type { ClusterOptions } from '../../../src/cluster/options.ts';
import { BucketAccess } from '../../../src/cluster/record/bucket-access.ts';
import {
  type ClusterRecord,
  RecordRepository,
  recordKey,
} from '../../../src/cluster/record/record.ts';
import {
  type ClusterRestore,
  planRestore,
} from '../../../src/cluster/recovery/operator-restore.ts';
import type { HasHistory } from '../../../src/cluster/replica/history.ts';
import type { StoreChanges } from '../../../src/member/backup/restore-bumps.ts';
import type { ManagedStatus } from '../../../src/member/cluster/manager.ts';
import type { Member } from '../../../src/member/member.ts';
import type { Tuning } from '../../../src/member/startup-options.ts';
import type { LogFacts, Logger } from '../../../src/ports/logger.ts';
import type { Ports } from '../../../src/ports/ports.ts';
import type { SimNode } from '../../../src/sim/sim-node.ts';
import { World } from '../../../src/sim/world.ts';
import type { Backend } from '../../../src/store/backends/backend.ts';
import { openBackend } from '../../../src/store/backends/embedded/open-backend.ts';
import type { OpenStoreOptions } from '../../../src/store/backends/embedded/open-options.ts';
import type { Store } from '../../../src/store/store.ts';
import { storeOn } from '../../../src/store/store-on.ts';
import { SimulatedBucket } from './simulated-bucket.ts';

export const secret = 'shared';
/** Small segments, because every replica preallocates some. */
export const tuning: Tuning = {
  engine: { hashCheckEntries: 50, hashCheckMs: 2_000 },
  log: { segmentBytes: 2 ** 18, firstSegmentBytes: 2 ** 16, reserveBytes: 0 },
};

/** The code that a replica runs. */
export interface Build {
  readonly openBackend: typeof openBackend;
  readonly storeOn: typeof storeOn;
}

export type ReplicaOptions = Partial<Omit<OpenStoreOptions, 'cluster'>> & {
  /** Default: the current one. */
  readonly build?: Build;
  readonly cluster?: ClusterOptions | undefined;
};

/** One process. A restart on the same volume is a new replica on the same node. */
export class Replica {
  readonly node: SimNode;
  readonly options: ReplicaOptions;
  /** Resolves with the store once the replica is ready. */
  opened!: Promise<Store>;
  ports: Ports | undefined;
  store: Store | undefined;
  backend: (Backend & HasHistory) | undefined;
  /** Why opening failed, or the store ended by itself. */
  error: unknown;
  isStopping = false;
  isGone = false;
  readonly abort = new AbortController();

  constructor(node: SimNode, options: ReplicaOptions) {
    this.node = node;
    this.options = options;
  }

  get name(): string {
    return this.node.name;
  }

  /** Undefined for a client. */
  get member(): Member | undefined {
    const member = this.backend?.served?.member;
    return member?.isClosing === false && !this.isGone ? member : undefined;
  }
}

export class ClusterWorld {
  readonly world: World;
  readonly bucket: SimulatedBucket;
  readonly replicas: Replica[] = [];
  /** Every log line from `info` up, as `level host: message`. */
  readonly lines: string[] = [];
  /** The warnings about a new store, which every first start logs. They are not in `lines`. */
  readonly foundings: string[] = [];
  /** The hosts that have set a directory aside. A simulated disk cannot move it. */
  readonly setAside: string[] = [];
  /** What DNS returns. By default, the running replicas. */
  dns: () => readonly string[] = () => this.running.map(({ node }) => node.ip);
  onReady: (replica: Replica) => void = () => {};
  readonly #hasBucket: boolean;
  #hosts = 0;

  constructor(seed = 1, { hasBucket = true, trap = true } = {}) {
    this.world = new World({ seed, trap });
    this.bucket = new SimulatedBucket(this.world);
    this.#hasBucket = hasBucket;
  }

  get running(): Replica[] {
    return this.replicas.filter(({ isGone, isStopping }) => !isGone && !isStopping);
  }

  get record(): ClusterRecord | undefined {
    const object = this.bucket.memory.objects.get(recordKey);
    return object && JSON.parse(new TextDecoder().decode(object.bytes));
  }

  /** Starts a replica on a new host, or on the volume of an earlier one. */
  start(options: ReplicaOptions = {}, volumeOf?: Replica): Replica {
    const node = volumeOf?.node ?? this.world.node(`r${++this.#hosts}`);
    const replica = new Replica(node, { ...volumeOf?.options, ...options });
    this.replicas.push(replica);
    replica.opened = new Promise((resolve, reject) => {
      node.run((ports) => void this.#open(replica, ports).then(resolve, reject));
      if (!node.running) node.restart();
    });
    replica.opened.catch((error: unknown) => {
      replica.error = error;
    });
    return replica;
  }

  /** Starts a process that has used the store through `owner`, on that replica's directory. */
  takeOver(owner: Replica): Replica {
    return this.start({ history: owner.backend!.history!.current } as ReplicaOptions, owner);
  }

  /** Starts replicas together, and waits until all are ready. */
  async scaleUp(count: number, options: ReplicaOptions = {}): Promise<Replica[]> {
    const started = Array.from({ length: count }, () => this.start(options));
    await this.run(Promise.all(started.map(({ opened }) => opened)));
    return started;
  }

  /** Closes a replica as on SIGTERM. Its process exits afterwards. */
  async stop(replica: Replica): Promise<void> {
    replica.isStopping = true;
    if (replica.store === undefined) replica.abort.abort();
    const store = await replica.opened.catch(() => undefined);
    await store?.close();
    this.kill(replica);
  }

  kill(replica: Replica, power: 'kept' | 'lost' = 'kept'): void {
    if (replica.isGone) return;
    replica.isGone = true;
    replica.node.crash({ power });
  }

  /** The ports of a process, with the world's DNS. */
  portsOf(ports: Ports): Ports {
    const { streams, clock } = ports;
    return {
      ...ports,
      streams: {
        listen: (...args) => streams.listen(...args),
        connect: (...args) => streams.connect(...args),
        ownAddresses: () => streams.ownAddresses(),
        resolve: (host, answer) =>
          host === 'web'
            ? void clock.after(1, () => answer(this.dns()))
            : streams.resolve(host, answer),
      },
    };
  }

  clusterOf(host: string, { clock }: Ports): ClusterOptions {
    return this.#hasBucket ? { bucket: this.bucket.of(host, clock), host } : { dns: 'web', host };
  }

  loggerOf(host: string): Logger {
    const log = (level: string) => (facts: LogFacts, message: string) => {
      const cause = facts.err === undefined ? '' : ` (${facts.err})`;
      const line = `${level} ${host}: ${message}${cause}`;
      (message.startsWith('founded a new') ? this.foundings : this.lines).push(line);
      if (process.env.QUORATE_TRACE)
        process.stderr.write(`${Math.round(this.world.nowMs)} ${line} ${JSON.stringify(facts)}\n`);
    };
    const levels = { debug: () => {}, info: log('info'), warn: log('warn'), error: log('error') };
    const logger: Logger = { ...levels, child: () => logger };
    return logger;
  }

  /** Runs `quorate restore --bucket` on a new host. */
  restore(
    options: { atMs?: number; force?: boolean; keys?: string[] } & StoreChanges = {},
  ): Promise<ClusterRestore> {
    const name = `operator${++this.#hosts}`;
    return new Promise((resolve, reject) => {
      this.world.node(name).run((ports) => {
        const opened = { bucket: this.bucket.of(name, ports.clock), location: 'BUCKET' };
        const records = new RecordRepository(new BucketAccess(opened, ports));
        planRestore({ ports, records, keys: [], access: { secret }, ...options })
          .then(async ({ apply, ...outcome }) => {
            await apply();
            return outcome;
          })
          .then(resolve, reject);
      });
    });
  }

  async status(): Promise<ManagedStatus> {
    const member = this.running.find((replica) => replica.member !== undefined)!.member!;
    return (await this.run(member.clusterStatus()))!;
  }

  /** The numbers of voters, standbys and clients, as `3+2+1`. */
  async roles(): Promise<string> {
    const { roles, clients } = await this.status();
    const count = (role: string) =>
      roles.filter((each) => each.role === role && each.responding).length;
    return `${count('voter')}+${count('standby')}+${clients}`;
  }

  /** The running replicas whose members vote. */
  get voters(): Replica[] {
    return this.running.filter(({ member }) =>
      member?.engine.system.roles?.voters?.includes(member.id),
    );
  }

  /** Advances time until the promise settles. */
  async run<Value>(promise: Promise<Value>, limitMs = 60_000): Promise<Value> {
    let isSettled = false;
    const settle = (): void => {
      isSettled = true;
    };
    promise.then(settle, settle);
    await this.world.settleUntil(() => isSettled, { limitMs });
    return promise;
  }

  until(condition: () => boolean, limitMs = 60_000): Promise<void> {
    return this.world.settleUntil(condition, { limitMs });
  }

  sleep(durationMs: number): Promise<void> {
    return new Promise((resolve) => this.world.after(durationMs, 'sleep', resolve));
  }

  pass(durationMs: number): Promise<void> {
    return this.run(this.sleep(durationMs), durationMs + 1);
  }

  async #open(replica: Replica, simulated: Ports): Promise<Store> {
    const { name, abort } = replica;
    const setAside = async () => `${name}/${this.setAside.push(name)}`;
    const flags = ['--bucket', 'BUCKET'];
    const openBucket = async (bucket: unknown) => ({ bucket, location: 'BUCKET', flags });
    const ports = { ...this.portsOf(simulated), setAside, openBucket };
    replica.ports = ports;
    const { cluster, build = { openBackend, storeOn }, ...given } = replica.options;
    const isManaged = cluster !== undefined || !('cluster' in replica.options);
    const options = {
      ...{ dataDir: '', secret, logger: this.loggerOf(name), signal: abort.signal, ...given },
      ...(isManaged && { cluster: { ...this.clusterOf(name, ports), ...cluster } }),
    } as OpenStoreOptions;
    const backend = await build.openBackend(ports, options, tuning);
    backend.onEnd((error) => {
      replica.error = error;
    });
    replica.backend = backend;
    replica.store = await build.storeOn(backend, { ...options, name });
    this.onReady(replica);
    return replica.store;
  }
}
