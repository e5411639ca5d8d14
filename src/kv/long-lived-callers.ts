/**
 * The callers of long-lived requests: watches, and waiting for locks and elections. A caller is
 * identified when the request starts. Later changes of users and roles must not end requests that
 * they do not concern, so permissions are checked against the current rules as long as the user
 * exists.
 */
import { QuorateError } from '../base/errors.ts';
import type { AuthRules } from '../mvcc/auth-rules.ts';
import type { Caller, Credentials } from './api.ts';
import { anyRevision, type Logins } from './logins.ts';

export class LongLivedCallers {
  readonly #rules: AuthRules;
  readonly #logins: Logins;
  /** One shared caller per user, whose revision is updated whenever the access rules change. */
  readonly #known = new Map<string, { readonly user: string; revision: number }>();

  constructor(rules: AuthRules, logins: Logins) {
    this.#rules = rules;
    this.#logins = logins;
  }

  /**
   * The lasting caller of a request that begins now. It is remembered even while authentication is
   * disabled, so that enabling it ends only the requests that are not permitted.
   * @throws QuorateError `invalid-auth-token`
   */
  of(credentials: Credentials): Caller | undefined {
    const { token, certificateName } = credentials;
    // A certificate stands for any user of its name, also one that is added later.
    if (!token && certificateName) return { user: certificateName, revision: anyRevision };
    try {
      const caller = this.#logins.callerOf(credentials);
      // Disabling authentication outdates every JWT, and nobody can get a new one meanwhile.
      return this.lasting(this.#rules.enabled ? caller : this.#logins.renewed(caller));
    } catch (error) {
      if (this.#rules.enabled || !(error instanceof QuorateError)) throw error;
      return undefined;
    }
  }

  /**
   * Returns a caller whose auth revision is kept current, so that it stays valid when the access
   * rules change. A stale or unknown caller is returned unchanged.
   */
  lasting(caller: Caller | undefined): Caller | undefined {
    const { revision } = this.#rules;
    if (caller === undefined || caller.revision !== revision) return caller;
    const { user } = caller;
    if (this.#rules.user(user) === undefined) return caller;
    return this.#known.getOrInsertComputed(user, () => ({ user, revision }));
  }

  /** Call it when the access rules have changed, before any permission is checked against them. */
  rulesChanged(): void {
    for (const caller of this.#known.values()) {
      // A user who is later created with the same name must not inherit these requests.
      if (this.#rules.user(caller.user) === undefined) this.#known.delete(caller.user);
      else caller.revision = this.#rules.revision;
    }
  }
}
