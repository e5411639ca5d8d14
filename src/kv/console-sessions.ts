/**
 * The logins of the web console. The etcd API rejects their tokens, and each can be ended alone.
 *
 * A session begins and ends with a `token` command, which stores nothing, and so also works in a full
 * store. A member of release 0.8 takes the command for an API token, which nobody can use: its salt
 * never leaves the log. A member knows no session from before its start or its latest snapshot, because
 * it may miss the end of one: a snapshot skips entries, and a recovery can lose some.
 */

import { QuorateError } from '../base/errors.ts';
import { revisionsPerRestore } from '../member/backup/restore-bumps.ts';
import type { Clock } from '../ports/clock.ts';
import type { Crypto } from '../ports/crypto.ts';
import type { Caller, CallOptions } from './api.ts';
import type { Command } from './command.ts';
import type { KvMachine } from './machine.ts';
import type { Proposer } from './proposer.ts';

export const consoleSessionMs = 12 * 3_600_000;
/** Beyond this number, the oldest session ends. */
const sessionsMax = 10_000;
const commandForm = /^console-(begin|end):(\w+):(\d+):/;
const tokenForm = /^(((?:[0-9a-f]{2})+)-(\d{1,15})-([0-9a-f]{32}))-([0-9a-f]{64})$/;
const encoder = new TextEncoder();

interface Session {
  readonly id: string;
  readonly user: string;
  readonly passwordHash: Uint8Array;
}

interface Init {
  readonly proposer: Proposer;
  readonly machine: KvMachine;
  readonly clock: Clock;
  readonly crypto: Crypto;
}

/** Whether the secret of a `token` command stands for a console session, and not for an API token. */
export const isConsoleSecret = (secret: string): boolean => commandForm.test(secret);

export class ConsoleSessions {
  readonly #init: Init;
  /** The user of each session that has begun and not ended, oldest first. */
  readonly #users = new Map<string, string>();
  readonly #startedMs: number;
  readonly #stop: readonly (() => void)[];

  constructor(init: Init) {
    this.#init = init;
    this.#startedMs = Math.floor(init.clock.wallMs());
    this.#stop = [
      init.machine.onApplied(({ command }) => this.#applied(command)),
      init.machine.onReplaced(() => this.#users.clear()),
    ];
  }

  close(): void {
    for (const stop of this.#stop) stop();
  }

  /** Returns the token of a new session, for a password that matched `passwordHash`. */
  async begin(user: string, passwordHash: Uint8Array, options: CallOptions): Promise<string> {
    const { clock, crypto } = this.#init;
    const id = crypto.randomBytes(16).toHex();
    await this.#propose('begin', { id, user, passwordHash }, options);
    const endMs = Math.floor(clock.wallMs()) + consoleSessionMs;
    const claims = `${encoder.encode(user).toHex()}-${endMs}-${id}`;
    return `${claims}-${this.#sign(claims, passwordHash).toHex()}`;
  }

  /** Ends a session on every member. The token's signature suffices, so this member need not know it. */
  async end(token: string, options: CallOptions): Promise<void> {
    await this.#init.proposer.readIndex(options);
    const session = this.#init.machine.rules.enabled ? this.#read(token) : undefined;
    if (session !== undefined) await this.#propose('end', session, options);
  }

  /**
   * The session's user. Undefined without a token, or if authentication is disabled.
   * @param options.isLocal accepts a session without asking the leader whether it has ended
   * @throws QuorateError `invalid-auth-token`
   */
  async callerOf(
    token: string,
    { isLocal, ...options }: CallOptions & { readonly isLocal: boolean },
  ): Promise<Caller | undefined> {
    const { proposer, machine } = this.#init;
    if (token === '' || (isLocal && !machine.rules.enabled)) return undefined;
    const find = (): Caller | undefined => {
      const session = this.#read(token);
      if (session === undefined || this.#users.get(session.id) !== session.user) return undefined;
      return { user: session.user, revision: machine.rules.revision };
    };
    if (!isLocal || find() === undefined) {
      if (proposer.leadership.leader === 0)
        throw new QuorateError('no-leader', 'the login cannot be verified without a leader');
      await proposer.readIndex(options);
    }
    const caller = find();
    if (caller !== undefined || !machine.rules.enabled) return caller;
    throw new QuorateError('invalid-auth-token', 'the console session has ended: log in again');
  }

  /** Undefined unless the token has not expired, and was signed with its user's current password. */
  #read(token: string): Session | undefined {
    const { machine, clock, crypto } = this.#init;
    const [, claims, name, endMs, id, signature] = tokenForm.exec(token) ?? [];
    if (claims === undefined || Number(endMs) <= clock.wallMs()) return undefined;
    const user = new TextDecoder('utf-8', { ignoreBOM: true }).decode(Uint8Array.fromHex(name!));
    const passwordHash = machine.rules.user(user)?.passwordHash;
    if (!passwordHash?.length) return undefined;
    const expected = this.#sign(claims, passwordHash);
    const isSigned = crypto.equal(expected, Uint8Array.fromHex(signature!));
    return isSigned ? { id: id!, user, passwordHash } : undefined;
  }

  /** A restore may have lost a logout, so it changes every signature. */
  #sign(claims: string, passwordHash: Uint8Array): Uint8Array {
    const era = Math.floor(this.#init.machine.model.revision / revisionsPerRestore);
    return this.#init.crypto.hmacSha256(passwordHash, encoder.encode(`${claims}-${era}`));
  }

  async #propose(
    action: 'begin' | 'end',
    { id, user, passwordHash }: Session,
    options: CallOptions,
  ): Promise<void> {
    const { proposer, clock, crypto } = this.#init;
    const salt = crypto.randomBytes(16).toHex();
    const secret = `console-${action}:${id}:${Math.floor(clock.wallMs())}:${salt}`;
    await proposer.propose({ type: 'token', user, secret, passwordHash }, options);
  }

  #applied(command: Command): void {
    const users = this.#users;
    if (command.type === 'token') {
      const [, action, id, atMs] = commandForm.exec(command.secret) ?? [];
      if (action === 'end') users.delete(id!);
      else if (Number(atMs) >= this.#startedMs) users.set(id!, command.user);
      if (users.size > sessionsMax) users.delete(users.keys().next().value!);
    } else if (command.type === 'auth') {
      const change = command.command;
      if (change.type === 'auth-disable') users.clear();
      // The signature would be valid again if the user got the same hash back.
      else if (change.type === 'user-delete' || change.type === 'user-change-password')
        for (const [id, user] of users) if (user === change.name) users.delete(id);
    }
  }
}
