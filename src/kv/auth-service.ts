/**
 * The calls for users, roles and tokens. The access checks themselves are in `mvcc/auth-rules.ts`.
 */
import { QuorateError } from '../base/errors.ts';
import { type AuthCommand, ROOT } from '../mvcc/auth-rules.ts';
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
import { ConsoleSessions } from './console-sessions.ts';
import type { Logins } from './logins.ts';
import type { KvMachine } from './machine.ts';
import { Passwords } from './passwords.ts';
import type { Proposer } from './proposer.ts';

/** What etcd shows for the role `root`, whatever was granted to it. */
const allKeys: Permission = {
  type: 'read-write',
  key: new Uint8Array(),
  rangeEnd: Uint8Array.of(0),
};

type Login = Parameters<KvAuth['authenticate']>[0];

export class AuthService implements KvAuth {
  readonly #proposer: Proposer;
  readonly #machine: KvMachine;
  readonly #logins: Logins;
  readonly #logger: Logger;
  readonly #passwords: Passwords;
  readonly #sessions: ConsoleSessions;
  readonly #isEmbedded: boolean;

  constructor(init: {
    readonly proposer: Proposer;
    readonly machine: KvMachine;
    readonly clock: Clock;
    readonly crypto: Crypto;
    readonly logger: Logger;
    readonly logins: Logins;
    readonly bcrypt?: Bcrypt | undefined;
    readonly isEmbedded?: boolean | undefined;
  }) {
    const { proposer, machine, clock, crypto, logger, logins, bcrypt } = init;
    this.#proposer = proposer;
    this.#machine = machine;
    this.#logins = logins;
    this.#logger = logger;
    this.#isEmbedded = init.isEmbedded === true;
    this.#passwords = new Passwords({ crypto, clock, bcrypt });
    this.#sessions = new ConsoleSessions(init);
  }

  close(): void {
    this.#logins.close();
    this.#sessions.close();
  }

  get accessControl(): boolean {
    return this.#machine.rules.enabled;
  }

  identify(credentials: Credentials): ReturnType<KvAuth['identify']> {
    return this.#logins.identify(credentials);
  }

  mayAdminister(caller: Caller | undefined): boolean {
    try {
      this.#logins.checkAdmin(caller);
      return true;
    } catch {
      return false;
    }
  }

  async authEnable(options: CallOptions = {}): Promise<void> {
    if (this.#isEmbedded) {
      const text =
        'access control cannot be turned on: an application embeds this store with openStore(), which cannot log in, so all its calls would fail. Protect the console with `authorize`, and the members with `secret` or `tls`';
      throw new QuorateError('invalid-auth-management', text);
    }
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

  async authenticate(login: Login, options: CallOptions = {}): Promise<string> {
    return this.#logins.issue(login.name, await this.#checkPassword(login, options), options);
  }

  async consoleLogin(login: Login, options: CallOptions): Promise<string> {
    return this.#sessions.begin(login.name, await this.#checkPassword(login, options), options);
  }

  consoleLogout(token: string, options: CallOptions): Promise<void> {
    return this.#sessions.end(token, options);
  }

  consoleCaller(...args: Parameters<KvAuth['consoleCaller']>): Promise<Caller | undefined> {
    return this.#sessions.callerOf(...args);
  }

  permissionsOf(user: string): readonly Permission[] {
    const { rules } = this.#machine;
    return (rules.user(user)?.roles ?? []).flatMap((role) => rules.role(role)?.permissions ?? []);
  }

  /** Returns the hash that the password matched. */
  async #checkPassword({ name, password }: Login, options: CallOptions): Promise<Uint8Array> {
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
    return user!.passwordHash;
  }

  async userAdd(request: UserAddRequest, options: CallOptions = {}): Promise<void> {
    const { name, noPassword } = request;
    await this.#rejectEarly(options);
    if (name === '') throw new QuorateError('user-name-empty', 'the user name must not be empty');
    const passwordHash = noPassword ? new Uint8Array() : await this.#hash(request);
    await this.#change({ type: 'user-add', name, passwordHash, noPassword }, options);
  }

  async userGet(name: string, options: CallOptions = {}): Promise<readonly string[]> {
    await this.#proposer.readIndex(options);
    const { rules } = this.#machine;
    // Users may read their own roles; reading another user's needs root.
    if (options.caller?.user === name) this.#logins.checkUser(options.caller);
    else this.#logins.checkAdmin(options.caller);
    const user = rules.user(name);
    if (user === undefined) throw new QuorateError('user-not-found', 'user not found');
    return user.roles;
  }

  async userList(options: CallOptions = {}): Promise<readonly string[]> {
    await this.#proposer.readIndex(options);
    this.#logins.checkAdmin(options.caller);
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
    if (own) this.#logins.checkUser(caller);
    else this.#logins.checkAdmin(caller);
    const role = rules.role(name);
    if (role === undefined) throw new QuorateError('role-not-found', 'role not found');
    return name === ROOT ? [allKeys] : role.permissions;
  }

  async roleList(options: CallOptions = {}): Promise<readonly string[]> {
    await this.#proposer.readIndex(options);
    this.#logins.checkAdmin(options.caller);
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
    await this.#logins.propose({ type: 'auth', command }, options);
  }

  /** Checks authorization first, so that unauthorized callers cannot trigger expensive hashing. */
  async #rejectEarly(options: CallOptions): Promise<void> {
    if (!this.#machine.rules.enabled) return;
    await this.#proposer.readIndex(options);
    this.#logins.checkAdmin(options.caller);
  }

  async #hash(request: Omit<UserAddRequest, 'noPassword' | 'name'>): Promise<Uint8Array> {
    if (request.hashedPassword === '') return this.#passwords.hash(request.password);
    // A supplied hash is stored unchanged. Logins work only if this member supports its algorithm.
    try {
      return Uint8Array.fromBase64(request.hashedPassword);
    } catch {
      throw new QuorateError('authentication-failed', 'the hashed password is not valid base64');
    }
  }
}
