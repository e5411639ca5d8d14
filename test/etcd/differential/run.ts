/** One differential run: a seeded program of calls by several users, on etcd and on Quorate. */
import { expect } from 'vitest';
import { SeededRandom } from '../../../src/base/seeded-random.ts';
import * as pb from '../../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { until } from '../../processes/waiting.ts';
import { different, stricter } from './known.ts';
import { ask, bytes, RequestMaker } from './requests.ts';
import { type AnyRequest, comparable, type Json, type Login, large, type Side } from './side.ts';
import { transcripts, type Watched, Watches } from './watches.ts';

const auth = pb.Auth.method;
const kv = pb.KV.method;
const everything = { key: 'AA==', range_end: 'AA==' };
const changesAccess = /^(Auth(En|Dis)able|(User|Role)(Add|Delete|Change|Grant|Revoke))/;

export interface RunOptions {
  readonly seed: number;
  readonly steps: number;
  readonly login: 'none' | 'simple' | 'jwt' | 'certificate';
  /** The TLS options of a user, for logins by certificate. */
  readonly tls: (user: string) => Login['tls'];
}

export class Run {
  readonly counts = { answered: 0, refused: 0, known: 0 };
  readonly watches: Watches;
  /** etcd, then Quorate. */
  readonly #sides: readonly [Side, Side];
  readonly #options: RunOptions;
  readonly #random: SeededRandom;
  readonly #maker: RequestMaker;
  readonly #passwords = new Map<string, string>();
  /** Each user's last tokens, which are used until they are rejected, and sometimes longer. */
  readonly #tokens = new Map<string, string[]>();
  readonly #revoked = new Set<string>();
  /** Quorate's tokens for each user's current password. */
  readonly #issued = new Map<string, (string | undefined)[]>();
  #isEnabled = false;

  constructor(sides: readonly [Side, Side], options: RunOptions) {
    this.#sides = sides;
    this.#options = options;
    this.#random = new SeededRandom(options.seed);
    this.#maker = new RequestMaker(this.#random);
    this.watches = new Watches(sides);
  }

  /** Throws at the first difference that is not known. */
  async play(): Promise<void> {
    const { seed, steps, login } = this.#options;
    if (seed % 3 === 1) await this.#burst();
    if (login !== 'none') await this.#addUsers();
    for (let step = 0; step < steps; step++) {
      if (step === 30 && login !== 'none') await this.#call(ask(auth.authEnable, {}), 'root');
      const user = ['root', 'root', 'root', 'ann', 'ann', 'bob', 'bob', 'x'][
        this.#random.below(8)
      ]!;
      const roll = this.#random.below(100);
      const request = roll < 8 ? this.#maker.watch() : this.#maker.next();
      // The two servers authorize an empty range differently, which could split their states.
      const caller = hasEmptyRange(request.json) ? 'root' : user;
      if (roll < 8) await this.#watch(request, caller);
      else if (roll < 10) this.watches.stall();
      else await this.#call(request, caller);
    }
    await this.watches.compare();
    for (const watched of this.watches.live) this.watches.drop(watched);
  }

  /** Writes 5 MB past a stalled watch, streams it, and deletes it past the same watch. */
  async #burst(): Promise<void> {
    const range = { key: bytes('z'), rangeEnd: bytes('{') };
    const value = { ...range, prevKv: true };
    const request = ask(pb.Watch.method.watch, { requestUnion: { case: 'createRequest', value } });
    const watched = (await this.#watch(request, 'root'))!;
    const keys = Array.from({ length: 50 }, (_, at) => bytes(`z${at}`));
    this.watches.stall();
    for (const key of keys) await this.#call(ask(kv.put, { key, value: bytes(large) }), 'root');
    await this.#call(ask(kv.rangeStream, range), 'root');
    for (const key of keys) await this.#call(ask(kv.deleteRange, { key }), 'root');
    for (const call of watched.streams.calls) call.stall(false);
    await until('the burst', () => transcripts(watched).every(({ length }) => length === 100));
    await this.watches.compare();
    this.watches.drop(watched);
    expect(this.#sides[1].largestBytes, 'the largest message').toBeLessThan(4 * 2 ** 20);
  }

  async #addUsers(): Promise<void> {
    const ends = { root: '', ann: '\0', bob: 'b' };
    for (const [name, end] of Object.entries(ends)) {
      const perm = { permType: 2 as const, key: bytes('a'), rangeEnd: bytes(end) };
      await this.#call(ask(auth.userAdd, { name, password: 'secret' }), 'root');
      await this.#call(ask(auth.roleAdd, { name }), 'root');
      await this.#call(ask(auth.roleGrantPermission, { name, perm }), 'root');
      await this.#call(ask(auth.userGrantRole, { user: name, role: name }), 'root');
    }
  }

  #logins(user: string): Login[] {
    const tls = this.#options.tls(user);
    return [0, 1].map((at) => ({ tls, token: this.#tokens.get(user)?.[at] }));
  }

  async #watch(request: AnyRequest, user: string): Promise<Watched | undefined> {
    const reuse = this.#random.below(3) > 0;
    const watched = await this.watches.create(request, { user, logins: this.#logins(user), reuse });
    const { login } = this.#options;
    const hasJwt = login === 'jwt' && this.#issued.get(user)?.includes(watched?.streams.token);
    if (watched && !this.#isEnabled && login !== 'certificate' && !hasJwt) watched.user = '';
    // etcd cancels a compacted watch a moment later.
    await this.watches.compare();
    return watched;
  }

  async #call(request: AnyRequest, user: string): Promise<void> {
    const { name } = request.method;
    const disturbsWatches = name === 'Compact' || changesAccess.test(name);
    if (disturbsWatches) await this.watches.compare();
    if (name === 'Compact') this.watches.compactions++;
    const logins = this.#logins(user);
    const ours = await this.#sides[1].answer(request, logins[1]);
    const isRevoked = this.#revoked.has(user) || !this.#passwords.has(user);
    const isEmpty = name === 'HashKV' && !(await this.#count('root', everything)).count;
    const situation = { ...request, ours, isRevoked, isEmpty };
    if (Object.values(stricter).some((covers) => covers(situation))) this.counts.known++;
    else {
      const theirs = await this.#sides[0].answer(request, logins[0]);
      const [expected, found] = [comparable(name, theirs), comparable(name, ours)];
      const isKnown = () => Object.values(different).some((covers) => covers(situation, theirs));
      if (expected === found) this.counts[ours.code ? 'refused' : 'answered']++;
      else if (isKnown()) this.counts.known++;
      else
        expect(found, `${name} as ${user}: ${JSON.stringify(request.json).slice(0, 900)}`).toBe(
          expected,
        );
    }
    this.#maker.revision = Math.max(this.#maker.revision, Number(ours.header?.revision ?? 0));
    if (!ours.code && changesAccess.test(name)) await this.#accessChanged(request);
    const isLoggedOut = /store is old|auth token|user name is empty/.test(ours.message);
    if (isLoggedOut && this.#random.below(4) > 0) await this.#logIn(user);
  }

  async #logIn(name: string): Promise<void> {
    const password = this.#passwords.get(name);
    if (!this.#isEnabled || password === undefined || this.#options.login === 'certificate') return;
    const request = ask(auth.authenticate, { name, password });
    const answers = await Promise.all(this.#sides.map((side) => side.answer(request)));
    expect(answers).toMatchObject([{ token: expect.any(String) }, { token: expect.any(String) }]);
    this.#tokens.set(name, [answers[0]!.token, answers[1]!.token]);
    this.#issued.set(name, [...(this.#issued.get(name) ?? []), answers[1]!.token]);
    this.#revoked.delete(name);
  }

  async #accessChanged({ method: { name }, json }: AnyRequest): Promise<void> {
    if (name === 'AuthEnable' || name === 'AuthDisable') this.#isEnabled = name === 'AuthEnable';
    if (name === 'UserAdd' || name === 'UserChangePassword')
      this.#passwords.set(json.name, json.password);
    if (name === 'UserDelete') this.#passwords.delete(json.name);
    const byToken = this.#options.login !== 'certificate';
    if (byToken && (name === 'UserDelete' || name === 'UserChangePassword')) {
      this.#revoked.add(json.name);
      this.#issued.delete(json.name);
    }
    if (byToken && name === 'UserDelete')
      for (const watched of this.watches.live) if (watched.user === json.name) watched.user = '';
    if (this.#isEnabled) await this.watches.expectRevoked((watched) => this.#mayRead(watched));
  }

  async #mayRead({ user, range }: Watched): Promise<boolean> {
    return this.#passwords.has(user) && !(await this.#count(user, range)).code;
  }

  /** Counts keys on etcd, with a new login. */
  async #count(name: string, range: Json): Promise<Json> {
    const [etcd] = this.#sides;
    const tls = this.#options.tls(name);
    const login = ask(auth.authenticate, { name, password: this.#passwords.get(name) ?? '' });
    const { token }: Json = tls ? {} : await etcd.answer(login);
    return etcd.answer({ method: kv.range, json: { ...range, count_only: true } }, { tls, token });
  }
}

function hasEmptyRange(json: Json): boolean {
  const [key, end] = [atob(json.key ?? ''), atob(json.range_end ?? '')];
  if (end !== '' && end !== '\0' && end <= key) return true;
  return Object.values(json).some((inner) => typeof inner === 'object' && hasEmptyRange(inner));
}
