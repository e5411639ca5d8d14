/**
 * A cluster of Serf agents and ours whose members leave, crash, restart and return, at the same or
 * a new address. Both sides must agree on the membership, and no live member may be reported as
 * gone, even briefly.
 */
import { createGossipKey, type Gossip, openGossip } from '../../src/gossip.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { freePort } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';
import { SerfAgent } from './serf-process.ts';

/** How a member stops. `restart` stops it as a service manager would before a restart. */
export type Going = 'leave' | 'crash' | 'restart';

/** A member of either kind, which may be down. */
interface Player {
  readonly name: string;
  port: number;
  readonly isHere: boolean;
  start(join: readonly string[]): Promise<void>;
  go(how: Going): Promise<void>;
  /** Forces the full state sync that otherwise happens periodically. */
  exchangeWith(address: string): Promise<void>;
  /** Name and address of each member that it sees alive. */
  alive(): Promise<string[]>;
  /** The members that it saw fail or leave since the last call. */
  losses(): string[];
}

const key = createGossipKey();

class OurPlayer implements Player {
  readonly name: string;
  port: number;
  #gossip: Gossip | undefined;
  readonly #losses: string[] = [];

  constructor(name: string, port: number) {
    this.name = name;
    this.port = port;
  }

  get isHere(): boolean {
    return this.#gossip !== undefined;
  }

  async start(join: readonly string[]): Promise<void> {
    const gossip = await openGossip({
      name: this.name,
      bind: `127.0.0.1:${this.port}`,
      preset: 'local',
      settings: { tcpTimeoutMs: 10_000 },
      key,
      join,
      logger: silentLogger,
    });
    this.#gossip = gossip;
    void this.#watch(gossip);
  }

  async go(how: Going): Promise<void> {
    const gossip = this.#gossip!;
    this.#gossip = undefined;
    await (how === 'leave' ? gossip.leave() : gossip.close());
  }

  async exchangeWith(address: string): Promise<void> {
    await this.#gossip!.join([address]);
  }

  async alive(): Promise<string[]> {
    const members = this.#gossip!.members.alive();
    return members.map(({ name, address }) => `${name} ${address.host}:${address.port}`).sort();
  }

  losses(): string[] {
    return this.#losses.splice(0);
  }

  async #watch(gossip: Gossip): Promise<void> {
    for await (const { change, member } of gossip.members.changes()) {
      if (change === 'failed' || change === 'leave') this.#losses.push(member.name);
    }
  }
}

class RealPlayer implements Player {
  readonly name: string;
  port: number;
  readonly #program: string;
  #agent: SerfAgent | undefined;
  #logRead = 0;

  constructor(name: string, port: number, program: string) {
    this.name = name;
    this.port = port;
    this.#program = program;
  }

  get isHere(): boolean {
    return this.#agent !== undefined;
  }

  async start(join: readonly string[]): Promise<void> {
    const flags = [
      '-profile=local',
      `-encrypt=${key}`,
      // Retry the join: the `local` profile allows it one second, and a failed `-join` is fatal.
      '-retry-interval=1s',
      ...join.map((address) => `-retry-join=${address}`),
    ];
    this.#logRead = 0;
    this.#agent = await SerfAgent.startAt(this.port, {
      name: this.name,
      program: this.#program,
      flags,
    });
  }

  async go(how: Going): Promise<void> {
    const agent = this.#agent!;
    this.#agent = undefined;
    if (how === 'leave') await agent.run('leave');
    await agent.kill(how === 'restart' ? 'SIGTERM' : 'SIGKILL');
  }

  async exchangeWith(address: string): Promise<void> {
    await this.#agent!.run('join', address);
  }

  async alive(): Promise<string[]> {
    const members = [...(await this.#agent!.members()).values()];
    const there = members.filter(({ status }) => status === 'alive');
    return there.map(({ name, addr }) => `${name} ${addr}`).sort();
  }

  async leaving(): Promise<string[]> {
    const members = [...(await this.#agent!.members()).values()];
    return members.filter(({ status }) => status === 'leaving').map(({ name }) => name);
  }

  losses(): string[] {
    const log = this.#agent?.log ?? '';
    const fresh = log.slice(this.#logRead);
    this.#logRead = log.length;
    const lines = fresh.matchAll(/EventMember(?:Failed|Leave)(?: \(forced\))?: (\S+)/g);
    return [...lines].map((match) => match[1]!);
  }
}

export class MixedCluster {
  readonly players: readonly Player[];

  private constructor(players: readonly Player[]) {
    this.players = players;
  }

  /** Starts Serf agents `r0`, `r1` … and ours, `q0`, `q1` …, and resolves once all have joined. */
  static async start(options: {
    readonly program: string;
    readonly reals: number;
    readonly ours: number;
  }): Promise<MixedCluster> {
    const players: Player[] = [];
    for (let index = 0; index < options.reals; index++) {
      players.push(new RealPlayer(`r${index}`, await freePort(), options.program));
    }
    for (let index = 0; index < options.ours; index++) {
      players.push(new OurPlayer(`q${index}`, await freePort()));
    }
    const cluster = new MixedCluster(players);
    for (const player of players) await cluster.bring(player.name);
    await cluster.agree();
    return cluster;
  }

  player(name: string): Player {
    return this.players.find((player) => player.name === name)!;
  }

  get here(): Player[] {
    return this.players.filter(({ isHere }) => isHere);
  }

  /** Starts a member that is down, at the same or a new address. */
  async bring(name: string, options: { readonly elsewhere?: boolean } = {}): Promise<void> {
    const player = this.player(name);
    if (options.elsewhere === true) player.port = await freePort();
    await player.start(this.here.slice(0, 1).map(addressOf));
  }

  /** Waits until every running member sees exactly the running members as alive. */
  async agree(): Promise<void> {
    const expected = this.here.map((player) => `${player.name} ${addressOf(player)}`).sort();
    let views: string[] = [];
    try {
      await until('all sides to agree', async () => {
        const seen = await Promise.all(this.here.map((player) => player.alive()));
        views = this.here.map(({ name }, index) => `${name} sees ${seen[index]!.join(', ')}`);
        const behind = this.here.filter((_, index) => seen[index]!.join() !== expected.join());
        for (const player of behind) await this.#unstick(player);
        return behind.length === 0;
      });
    } catch (error) {
      throw new Error(`there are ${expected.join(', ')}, but\n${views.join('\n')}`, {
        cause: error,
      });
    }
  }

  /** Runs a full state sync between every pair of members. */
  async exchangeAll(): Promise<void> {
    for (const player of this.here) {
      for (const other of this.here) {
        if (other !== player) await player.exchangeWith(addressOf(other));
      }
    }
  }

  /** The failures and leaves that any member saw since the last call. */
  losses(): string[] {
    return this.players.flatMap((player) =>
      player.losses().map((name) => `${player.name} lost ${name}`),
    );
  }

  async close(): Promise<void> {
    await Promise.all(this.here.map((player) => player.go('crash')));
  }

  /**
   * A Serf agent can list another that left and returned as leaving until that one joins again
   * (serf #359). This also happens in clusters of Serf agents alone. Our members get no such help.
   */
  async #unstick(observer: Player): Promise<void> {
    if (!(observer instanceof RealPlayer)) return;
    for (const name of await observer.leaving()) {
      const stuck = this.player(name);
      if (stuck instanceof RealPlayer && stuck.isHere) {
        await stuck.exchangeWith(addressOf(observer));
      }
    }
  }
}

function addressOf({ port }: Player): string {
  return `127.0.0.1:${port}`;
}
