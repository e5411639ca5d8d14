/**
 * The calls for users, roles and tokens. The access checks themselves are in `mvcc/auth-rules.ts`.
 */
import { QuorateError } from '../base/errors.ts';
import { latin1Bytes } from '../base/latin1.ts';
import type { AuthCommand } from '../mvcc/auth-rules.ts';
import type { Bcrypt } from '../ports/bcrypt.ts';
import type { Clock } from '../ports/clock.ts';
import type { Crypto } from '../ports/crypto.ts';
import type { Logger } from '../ports/logger.ts';
import type {
  Caller,
  CallOptions,
  Credentials,
  KvAuth,
  Permission,
  UserAddRequest,
} from './api.ts';
import type { KvMachine } from './machine.ts';
import { Passwords } from './passwords.ts';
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

export class AuthService implements KvAuth {
  readonly #proposer: Proposer;
  readonly #machine: KvMachine;
  readonly #clock: Clock;
  readonly #crypto: Crypto;
  readonly #logger: Logger;
  readonly #passwords: Passwords;
  readonly #tokens: SimpleTokens;
  readonly #signer: TokenSigner | undefined;
  readonly #ttlSeconds: number;
  readonly #stop: () => void;

  constructor(init: {
    readonly proposer: Proposer;
    readonly machine: KvMachine;
    readonly clock: Clock;
    readonly crypto: Crypto;
    readonly logger: Logger;
    readonly token: TokenOptions;
    readonly bcrypt?: Bcrypt | undefined;
  }) {
    const { proposer, machine, clock, crypto, logger, token, bcrypt } = init;
    this.#proposer = proposer;
    this.#machine = machine;
    this.#clock = clock;
    this.#crypto = crypto;
    this.#logger = logger;
    this.#passwords = new Passwords({ crypto, clock, bcrypt });
    this.#ttlSeconds = token.ttlSeconds ?? TTL_SECONDS;
    this.#tokens = new SimpleTokens(clock, this.#ttlSeconds);
    this.#signer = token.signer;
    this.#stop = machine.onApplied(({ command, index }) => {
      if (command.type === 'token') {
        this.#tokens.issued(`${command.secret}.${index}`, command.user);
      } else if (command.type === 'auth') this.#forget(command.command);
    });
  }

  close(): void {
    this.#stop();
  }

  get accessControl(): boolean {
    return this.#machine.rules.enabled;
  }

  identify({ token, certificateName }: Credentials): ReturnType<KvAuth['identify']> {
    const { rules } = this.#machine;
    if (!rules.enabled) return undefined;
    if (token !== undefined && token !== '') return this.#byToken(token);
    if (certificateName === undefined || certificateName === '') return undefined;
    return { user: certificateName, revision: rules.revision };
  }

  mayAdminister(caller: Caller | undefined): boolean {
    try {
      this.#machine.rules.checkAdmin(caller);
      return true;
    } catch {
      return false;
    }
  }

  async authEnable(options: CallOptions = {}): Promise<void> {
    await this.#change({ type: 'auth-enable' }, options);
  }

  async authDisable(options: CallOptions = {}): Promise<void> {
    await this.#change({ type: 'auth-disable' }, options);
  }

  async authStatus(options: CallOptions = {}): Promise<{ enabled: boolean; authRevision: number }> {
    await this.#proposer.readIndex(options);
    const { rules } = this.#machine;
    return { enabled: rules.enabled, authRevision: rules.revision };
  }

  async authenticate(
    { name, password }: { readonly name: string; readonly password: string },
    options: CallOptions = {},
  ): Promise<string> {
    const { rules } = this.#machine;
    await this.#proposer.readIndex(options);
    if (!rules.enabled) throw new QuorateError('auth-not-enabled', 'authentication is not enabled');
    const user = rules.user(name);
    const known = { user, users: rules.users };
    if (!(await this.#passwords.check(name, password, known))) {
      this.#logger.warn(
        { user: name.slice(0, 64) },
        'authentication failed: wrong user name or password',
      );
      throw new QuorateError('authentication-failed', 'wrong user name or password');
    }
    const { passwordHash } = user!;
    if (this.#signer !== undefined) {
      const expires = Math.floor(this.#clock.wallMs() / 1000) + this.#ttlSeconds;
      return makeJwt({ user: name, revision: rules.revision }, expires, this.#signer);
    }
    const secret = SimpleTokens.secret(this.#crypto.randomBytes(tokenSecretLetters));
    const command = { type: 'token', user: name, secret, passwordHash } as const;
    const index = await this.#proposer.propose<number>(command, { ...options, caller: undefined });
    return `${secret}.${index}`;
  }

  async userAdd(request: UserAddRequest, options: CallOptions = {}): Promise<void> {
    const { name, noPassword } = request;
    if (name === '') throw new QuorateError('user-name-empty', 'the user name must not be empty');
    await this.#rejectEarly(options);
    const passwordHash = noPassword ? new Uint8Array() : await this.#hash(request);
    await this.#change({ type: 'user-add', name, passwordHash, noPassword }, options);
  }

  async userGet(name: string, options: CallOptions = {}): Promise<readonly string[]> {
    await this.#proposer.readIndex(options);
    const { rules } = this.#machine;
    // Users may read their own roles; reading another user's needs root.
    if (options.caller?.user === name) rules.checkUser(options.caller);
    else rules.checkAdmin(options.caller);
    const user = rules.user(name);
    if (user === undefined) throw new QuorateError('user-not-found', 'user not found');
    return user.roles;
  }

  async userList(options: CallOptions = {}): Promise<readonly string[]> {
    await this.#proposer.readIndex(options);
    this.#machine.rules.checkAdmin(options.caller);
    return this.#machine.rules.userNames();
  }

  async userDelete(name: string, options: CallOptions = {}): Promise<void> {
    await this.#change({ type: 'user-delete', name }, options);
  }

  async userChangePassword(
    request: Omit<UserAddRequest, 'noPassword'>,
    options: CallOptions = {},
  ): Promise<void> {
    await this.#rejectEarly(options);
    const passwordHash = await this.#hash(request);
    const { name } = request;
    await this.#change({ type: 'user-change-password', name, passwordHash }, options);
  }

  async userGrantRole(
    { user: name, role }: { readonly user: string; readonly role: string },
    options: CallOptions = {},
  ): Promise<void> {
    await this.#change({ type: 'user-grant-role', name, role }, options);
  }

  async userRevokeRole(
    { user: name, role }: { readonly user: string; readonly role: string },
    options: CallOptions = {},
  ): Promise<void> {
    await this.#change({ type: 'user-revoke-role', name, role }, options);
  }

  async roleAdd(name: string, options: CallOptions = {}): Promise<void> {
    await this.#change({ type: 'role-add', name }, options);
  }

  async roleGet(name: string, options: CallOptions = {}): Promise<readonly Permission[]> {
    await this.#proposer.readIndex(options);
    const { rules } = this.#machine;
    const { caller } = options;
    const own = caller !== undefined && (rules.user(caller.user)?.roles.includes(name) ?? false);
    if (own) rules.checkUser(caller);
    else rules.checkAdmin(caller);
    const role = rules.role(name);
    if (role === undefined) throw new QuorateError('role-not-found', 'role not found');
    return role.permissions;
  }

  async roleList(options: CallOptions = {}): Promise<readonly string[]> {
    await this.#proposer.readIndex(options);
    this.#machine.rules.checkAdmin(options.caller);
    return this.#machine.rules.roleNames();
  }

  async roleDelete(name: string, options: CallOptions = {}): Promise<void> {
    await this.#change({ type: 'role-delete', name }, options);
  }

  async roleGrantPermission(
    request: { readonly role: string; readonly permission: Permission | undefined },
    options: CallOptions = {},
  ): Promise<void> {
    const { role: name, permission } = request;
    await this.#change({ type: 'role-grant-permission', name, permission }, options);
  }

  async roleRevokePermission(
    request: { readonly role: string; readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
    options: CallOptions = {},
  ): Promise<void> {
    const { role: name, key, rangeEnd } = request;
    await this.#change({ type: 'role-revoke-permission', name, key, rangeEnd }, options);
  }

  async #change(command: AuthCommand, options: CallOptions): Promise<void> {
    await this.#proposer.propose({ type: 'auth', command }, options);
  }

  /** Checks authorization first, so that unauthorized callers cannot trigger expensive hashing. */
  async #rejectEarly(options: CallOptions): Promise<void> {
    if (!this.#machine.rules.enabled) return;
    await this.#proposer.readIndex(options);
    this.#machine.rules.checkAdmin(options.caller);
  }

  async #hash(request: Omit<UserAddRequest, 'noPassword' | 'name'>): Promise<Uint8Array> {
    if (request.hashedPassword === '') return this.#passwords.hash(request.password);
    // A supplied hash is stored unchanged. Logins work only if this member supports its algorithm.
    try {
      return latin1Bytes(atob(request.hashedPassword));
    } catch {
      throw new QuorateError('authentication-failed', 'the hashed password is not valid base64');
    }
  }

  #byToken(token: string): Caller | Promise<Caller> {
    const { rules } = this.#machine;
    if (this.#signer !== undefined) {
      return readJwt(token, this.#signer, Math.floor(this.#clock.wallMs() / 1000));
    }
    const index = simpleTokenIndex(token);
    if (index === undefined) throw new QuorateError('invalid-auth-token', 'malformed auth token');
    const user = this.#tokens.user(token);
    if (user !== undefined) return { user, revision: rules.revision };
    if (index <= this.#machine.appliedIndex) {
      throw new QuorateError('invalid-auth-token', 'the auth token is unknown or has expired');
    }
    return this.#awaitToken(token);
  }

  /** Waits for a token that another member has just issued and this one has not applied yet. */
  async #awaitToken(token: string): Promise<Caller> {
    await this.#proposer.readIndex();
    const user = this.#tokens.user(token);
    if (user === undefined) throw new QuorateError('invalid-auth-token', 'unknown auth token');
    return { user, revision: this.#machine.rules.revision };
  }

  #forget(command: AuthCommand): void {
    if (command.type === 'auth-disable') this.#tokens.revoke(undefined);
    else if (command.type === 'user-delete' || command.type === 'user-change-password') {
      this.#tokens.revoke(command.name);
    }
  }
}
