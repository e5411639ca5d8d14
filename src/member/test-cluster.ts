/**
 * A real cluster in one process, for an application's own tests: real logs in a temporary directory,
 * real sockets on free ports of the loopback interface, and times that suit tests.
 */
import type { NamesOf } from '../base/known-options.ts';
import type { Machine } from '../engine/group/machine.ts';
import { addressText } from '../engine/peers/address.ts';
import type { AnyDefinition } from '../machine/definition.ts';
import type { Group } from './groups/group.ts';
import type { TypedGroup } from './groups/typed-group.ts';
import type { Member } from './member.ts';
import type { MemberOptions, MemberSettings } from './options.ts';

/** Options of `testCluster()`. */
export interface TestClusterOptions {
  /** The number of members. Default 3. */
  readonly members?: number;
  /** Options for every member, in addition to those that the test cluster sets. Default: none. */
  readonly options?: Partial<MemberOptions>;
}

export const testClusterOptionNames: NamesOf<TestClusterOptions> = {
  members: 'number',
  options: true,
};

/** The platform's functions for opening members and creating a temporary directory. */
export interface TestClusterHost {
  open(options: MemberOptions): Promise<Member>;
  directory(): Promise<{ readonly path: string; remove(): Promise<void> }>;
}

/** Gives an election timeout of 0.2 to 0.4 s. */
const tickMs = 10;
/** Generous, because tests run on loaded machines, where a timeout proves nothing. */
const requestTimeoutMs = 30_000;
const settings: MemberSettings = {
  log: { segmentBytes: 2 ** 22, reserveBytes: 0, spareSegmentsMax: 0 },
  entryBytesMax: 2 ** 20,
};

/** An in-process cluster for tests, created by `testCluster()`. */
export class TestCluster {
  readonly #host: TestClusterHost;
  readonly #options: Partial<MemberOptions>;
  readonly #directory: { readonly path: string; remove(): Promise<void> };
  readonly #members: Member[] = [];

  private constructor(
    host: TestClusterHost,
    options: Partial<MemberOptions>,
    directory: { readonly path: string; remove(): Promise<void> },
  ) {
    this.#host = host;
    this.#options = options;
    this.#directory = directory;
  }

  /** Use `testCluster()`. */
  static async open(host: TestClusterHost, options: TestClusterOptions): Promise<TestCluster> {
    const cluster = new TestCluster(host, options.options ?? {}, await host.directory());
    try {
      for (let n = 0; n < (options.members ?? 3); n++) await cluster.#add(n);
    } catch (error) {
      await cluster.close();
      throw error;
    }
    return cluster;
  }

  /** The members, named `a`, `b`, `c` and so on. The first one bootstrapped the cluster. */
  get members(): readonly Member[] {
    return this.#members;
  }

  /**
   * Opens a group on every member, calling `machine` for each. Returns the groups in member order.
   */
  group<State extends Machine>(name: string, machine: () => State): Promise<Group<State>[]>;
  /** Opens a group defined with `machine()` on every member. */
  group<Definition extends AnyDefinition>(
    name: string,
    definition: Definition,
  ): Promise<TypedGroup<Definition>[]>;
  group(name: string, stated: AnyDefinition | (() => Machine)): Promise<Group[]> {
    const open = (member: Member): Promise<Group> =>
      typeof stated === 'function' ? member.group(name, stated()) : member.group(name, stated);
    return Promise.all(this.#members.map(open));
  }

  /** Closes a member gracefully and reopens it. */
  async restart(index: number): Promise<Member> {
    await this.#members[index]?.close();
    return this.#add(index);
  }

  /** Closes all members and removes their directories. */
  async close(): Promise<void> {
    await Promise.all(this.#members.map((member) => member.close()));
    await this.#directory.remove();
  }

  async #add(index: number): Promise<Member> {
    const before = this.#members[index]?.address;
    const name = String.fromCharCode('a'.charCodeAt(0) + index);
    const others = this.#members.filter((_, i) => i !== index);
    const member = await this.#host.open({
      tickMs,
      requestTimeoutMs,
      ...this.#options,
      settings: { ...settings, ...this.#options.settings },
      name,
      dataDir: `${this.#directory.path}/${name}`,
      // A restarted member reuses its port, where its peers expect it.
      listen: `127.0.0.1:${before?.port ?? 0}`,
      join: others.map(({ address }) => addressText(address)),
    });
    this.#members[index] = member;
    await this.#untilVoter(member);
    return member;
  }

  /** A new member starts as a learner, but tests expect every member to vote. */
  #untilVoter(member: Member): Promise<void> {
    return new Promise((resolve, reject) => {
      const stop: (() => void)[] = [];
      const end = (settle: () => void): void => {
        for (const each of stop.splice(0)) each();
        settle();
      };
      const knows = (each: Member): boolean =>
        each.members().some(({ id, role }) => id === member.id && role === 'voter');
      const check = (): void => {
        if (this.#members.every(knows)) end(resolve);
      };
      for (const each of this.#members) stop.push(each.onMembership(check));
      member.closed.then((error) => end(() => reject(error ?? new Error('closed'))));
      check();
    });
  }
}
