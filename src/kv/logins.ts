/**
 * Identifies callers by their tokens and certificates.
 *
 * A call with keys needs a login from the current auth revision. For other calls, etcd also accepts
 * an older one. That is decided here, before proposing, so the rules for applying stay the same: the
 * revision is renewed if the user still has the password that the login was made with.
 */
import { QuorateError } from '../base/errors.ts';
import type { AuthCommand, AuthRules } from '../mvcc/auth-rules.ts';
import type { Clock } from '../ports/clock.ts';
import type { Crypto } from '../ports/crypto.ts';
import type { Caller, CallOptions, Credentials, KvAuth } from './api.ts';
import type { Command } from './command.ts';
import { isConsoleSecret } from './console-sessions.ts';
import type { KvMachine } from './machine.ts';
import type { Proposer } from './proposer.ts';
import {
  makeJwt,
  readJwt,
  SimpleTokens,
  simpleTokenIndex,
  type TokenSigner,
  tokenSecretLetters,
} from './tokens.ts';

/** Configures the tokens that are issued after a password login. */
export interface TokenOptions {
  /** The token's lifetime in seconds. Default 300. */
  readonly ttlSeconds?: number | undefined;
  /** Makes JWTs instead of simple tokens. */
  readonly signer?: TokenSigner | undefined;
}

const TTL_SECONDS = 300;
const stampBytes = 12;
/** An auth revision that is never old. */
export const anyRevision = Number.MAX_SAFE_INTEGER;

export class Logins {
  readonly #proposer: Proposer;
  readonly #machine: KvMachine;
  readonly #rules: AuthRules;
  readonly #clock: Clock;
  readonly #crypto: Crypto;
  readonly #tokens: SimpleTokens;
  readonly #signer: TokenSigner | undefined;
  readonly #ttlSeconds: number;
  readonly #stamps = new WeakMap<Uint8Array, string>();
  /** The password stamp of each user who has simple tokens. */
  readonly #holders = new Map<string, string | undefined>();
  /** The auth revision at which each password was set, if this process saw it. A hash can repeat. */
  readonly #setAt = new Map<string, number>();
  readonly #stop: readonly (() => void)[];

  constructor(init: {
    readonly proposer: Proposer;
    readonly machine: KvMachine;
    readonly clock: Clock;
    readonly crypto: Crypto;
    readonly token: TokenOptions;
  }) {
    const { machine, clock, token } = init;
    this.#proposer = init.proposer;
    this.#machine = machine;
    this.#rules = machine.rules;
    this.#clock = clock;
    this.#crypto = init.crypto;
    this.#ttlSeconds = token.ttlSeconds ?? TTL_SECONDS;
    this.#tokens = new SimpleTokens(clock, this.#ttlSeconds);
    this.#signer = token.signer;
    this.#stop = [
      machine.onApplied(({ command, index }) => {
        if (command.type === 'token' && !isConsoleSecret(command.secret)) {
          this.#tokens.issued(`${command.secret}.${index}`, command.user);
          this.#holders.set(command.user, this.#stampOf(command.user));
        } else if (command.type === 'auth') this.#changed(command.command);
      }),
      machine.onReplaced(() => this.#revokeOutdated()),
    ];
  }

  close(): void {
    for (const stop of this.#stop) stop();
  }

  /**
   * Issues a token for a password that matched `passwordHash`.
   * @throws QuorateError `authentication-failed` if the password has changed since
   */
  async issue(user: string, passwordHash: Uint8Array, options: CallOptions): Promise<string> {
    if (this.#signer === undefined) {
      const secret = SimpleTokens.secret(this.#crypto.randomBytes(tokenSecretLetters));
      const command = { type: 'token', user, secret, passwordHash } as const;
      const index = await this.#proposer.propose(command, { ...options, caller: undefined });
      return `${secret}.${index}`;
    }
    if (this.#stampOf(user) !== this.#stamp(passwordHash)) {
      const text = 'the password was changed during authentication';
      throw new QuorateError('authentication-failed', text);
    }
    return makeJwt(this.#current(user), this.#nowSeconds() + this.#ttlSeconds, this.#signer);
  }

  identify(credentials: Credentials): ReturnType<KvAuth['identify']> {
    if (!this.#rules.enabled) return undefined;
    const { token = '' } = credentials;
    const index = this.#signer === undefined ? simpleTokenIndex(token) : undefined;
    if (index === undefined || index <= this.#machine.appliedIndex)
      return this.callerOf(credentials);
    // Another member has just issued the token, and this one has not applied it yet.
    return this.#proposer.readIndex().then(() => this.callerOf(credentials));
  }

  /**
   * The caller by what this member knows now, even if authentication is disabled.
   * @throws QuorateError `invalid-auth-token`
   */
  callerOf({ token, certificateName }: Credentials): Caller | undefined {
    if (!token) return certificateName ? this.#current(certificateName) : undefined;
    if (this.#signer !== undefined) return readJwt(token, this.#signer, this.#nowSeconds());
    const user = this.#tokens.user(token);
    if (user !== undefined) return this.#current(user);
    throw new QuorateError('invalid-auth-token', 'the auth token is unknown or has expired');
  }

  /** Authorizes a call without keys for any user. @throws as {@link AuthRules.checkUser} */
  checkUser(caller: Caller | undefined): void {
    this.#rules.checkUser(this.renewed(caller));
  }

  /** Authorizes a call without keys for root. @throws as {@link AuthRules.checkAdmin} */
  checkAdmin(caller: Caller | undefined): void {
    this.#rules.checkAdmin(this.renewed(caller));
  }

  /** The caller at the current auth revision, unless its user or password has changed. */
  renewed(caller: Caller | undefined): Caller | undefined {
    if (caller?.passwordStamp === undefined || caller.revision >= this.#rules.revision)
      return caller;
    const { user, revision, passwordStamp } = caller;
    const isReplaced =
      revision < (this.#setAt.get(user) ?? 0) || passwordStamp !== this.#stampOf(user);
    return isReplaced ? caller : this.#current(user);
  }

  /** Proposes a command without keys. The caller's roles are still checked when it is applied. */
  async propose<Value>(command: Command, options: CallOptions): Promise<Value> {
    const { signal, timeoutMs } = options;
    const caller = this.renewed(options.caller);
    try {
      return await this.#proposer.propose<Value>(command, { caller, signal, timeoutMs });
    } catch (error) {
      const isOvertaken = error instanceof QuorateError && error.code === 'auth-revision-old';
      if (!isOvertaken || caller === undefined || this.renewed(caller) === caller) throw error;
      // This member has now applied every change from before the request, and the login still holds.
      const lasting = { user: caller.user, revision: anyRevision };
      return this.#proposer.propose<Value>(command, { caller: lasting, signal, timeoutMs });
    }
  }

  #current(user: string): Caller {
    return { user, revision: this.#rules.revision, passwordStamp: this.#stampOf(user) };
  }

  #stampOf(user: string): string | undefined {
    const hash = this.#rules.user(user)?.passwordHash;
    return hash && this.#stamp(hash);
  }

  /** The hash includes its secret salt, so a stamp is of no use for guessing the password. */
  #stamp(passwordHash: Uint8Array): string {
    return this.#stamps.getOrInsertComputed(passwordHash, () =>
      this.#crypto.sha256(passwordHash).subarray(0, stampBytes).toBase64(),
    );
  }

  #changed(change: AuthCommand): void {
    if (change.type === 'user-delete') this.#setAt.delete(change.name);
    else if (change.type === 'user-add' || change.type === 'user-change-password') {
      this.#setAt.set(change.name, this.#rules.revision);
      if (this.#holders.delete(change.name)) this.#tokens.revoke(change.name);
    }
    this.#revokeOutdated();
  }

  #revokeOutdated(): void {
    for (const [user, stamp] of this.#holders) {
      if (this.#rules.enabled && stamp === this.#stampOf(user)) continue;
      this.#holders.delete(user);
      this.#tokens.revoke(this.#rules.enabled ? user : undefined);
    }
  }

  #nowSeconds(): number {
    return Math.floor(this.#clock.wallMs() / 1000);
  }
}
