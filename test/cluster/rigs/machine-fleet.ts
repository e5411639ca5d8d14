/** Replicas of an application that uses `openMember({ cluster })`, on virtual time. */
import { openManagedMember } from '../../../src/cluster/replica/open-replica.ts';
import { type AnyDefinition, machine } from '../../../src/machine/definition.ts';
import { map } from '../../../src/machine/parts.ts';
import type { Group } from '../../../src/member/groups/group.ts';
import type { Member } from '../../../src/member/member.ts';
import type { Tuning } from '../../../src/member/startup-options.ts';
import type { SimNode } from '../../../src/sim/sim-node.ts';
import { ClusterWorld, secret, tuning } from './cluster-world.ts';

/** A program's machines, by group. */
export type Release = Readonly<Record<string, AnyDefinition>>;

type Calls = Record<string, (input?: unknown, options?: object) => Promise<unknown>>;
export type Ledger = Group & { commands: Calls; queries: Calls; version: { active: number } };

export interface LedgerTraits {
  /** What `pay` stores for each payment. */
  readonly amount?: number;
  /** Another name for `pay`. */
  readonly command?: string;
  /** Further commands, which change nothing. */
  readonly extras?: readonly string[];
  readonly on?: 'memory' | 'disk';
  /** Further state fields, which no command writes. */
  readonly fields?: object;
  /** Whether `pay` also writes a further field. */
  readonly counts?: boolean;
  readonly from?: AnyDefinition;
}

/** A machine that records payments by id. With `from`, it is the next version of that one. */
export function ledger(traits: LedgerTraits = {}): AnyDefinition {
  const { amount = 10, command = 'pay', extras = [], on = 'memory', fields, counts, from } = traits;
  type State = { paid: Map<number, number>; count: number };
  const pay = (state: State, id: number): number => {
    state.paid.set(id, amount);
    if (counts) state.count++;
    return amount;
  };
  return (machine as (parts: object) => AnyDefinition)({
    ...(from && { version: from.version + 1, from }),
    state: { paid: map<number, number>({ on }), ...(counts && { count: 0 }), ...fields },
    commands: { [command]: pay, ...Object.fromEntries(extras.map((name) => [name, () => name])) },
    queries: { all: ({ paid }: State) => [...paid.entries()] },
  });
}

export interface App {
  readonly node: SimNode;
  readonly release: Release;
  readonly groups: Record<string, Ledger>;
  member: Member;
  /** Why it did not become ready. */
  error?: Error & { code?: string };
}

export interface StartOptions {
  /** Restarts on this replica's volume. */
  readonly volumeOf?: Pick<App, 'node'>;
  readonly skipsReady?: boolean;
  readonly repair?: boolean;
}

export class MachineFleet {
  readonly cluster: ClusterWorld;
  /** The replicas that are ready, oldest first. */
  readonly apps: App[] = [];
  readonly #tuning: Tuning;
  #hosts = 0;

  constructor(seed = 1, engine: Tuning['engine'] = {}) {
    this.cluster = new ClusterWorld(seed);
    this.#tuning = { ...tuning, engine };
  }

  /** A replica that fails exits without closing, as on an uncaught error. */
  async start(release: Release, options: StartOptions = {}): Promise<App> {
    const node = options.volumeOf?.node ?? this.cluster.world.node(`m${++this.#hosts}`);
    const app = { node, release, groups: {} } as App;
    await new Promise<void>((resolve) => {
      node.run((ports) => {
        const open = async (): Promise<void> => {
          const cluster = this.cluster.clusterOf(node.name, ports);
          const logger = this.cluster.loggerOf(node.name);
          const given = { dataDir: '', secret, logger, cluster, repair: options.repair === true };
          app.member = await openManagedMember(ports, given, this.#tuning);
          for (const name of Object.keys(release)) await this.open(app, name, release[name]!);
          if (!options.skipsReady) await app.member.ready({ timeoutMs: 30_000 });
          this.apps.push(app);
        };
        void open()
          .catch((error: Error) => {
            app.error = error;
          })
          .then(resolve);
      });
      if (!node.running) node.restart();
    });
    if (app.error !== undefined) node.crash();
    return app;
  }

  async open(app: App, name: string, definition: AnyDefinition): Promise<void> {
    app.groups[name] = (await app.member.group(name, definition)) as object as Ledger;
  }

  /** Like {@link start}, but throws if the replica fails. */
  async add(release: Release, options: StartOptions = {}): Promise<App> {
    const app = await this.start(release, options);
    if (app.error === undefined) return app;
    throw new Error(`a replica with the right code did not start: ${app.error.message}`);
  }

  async stop(app: App): Promise<void> {
    this.apps.splice(this.apps.indexOf(app), 1);
    await app.member.close();
    app.node.crash();
  }

  kill(app: App): void {
    this.apps.splice(this.apps.indexOf(app), 1);
    app.node.crash();
  }

  async stopAll(): Promise<void> {
    await Promise.all([...this.apps].map((app) => this.stop(app)));
  }

  /** Replaces the replicas one at a time. */
  async deploy(release: Release): Promise<void> {
    for (const old of [...this.apps]) {
      await this.add(release);
      await this.stop(old);
    }
  }

  /** Runs a scenario, and advances time until it ends. */
  play(scenario: () => Promise<void>): Promise<void> {
    return this.cluster.run(scenario(), 600_000);
  }
}
