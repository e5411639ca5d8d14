/**
 * The callers of long-lived requests: watches, and waiting for locks and elections. A caller is
 * identified when the request starts. Later changes of users and roles must not end requests that they
 * do not concern, so permissions are checked against the current rules as long as the user exists.
 */
import type { AuthStore } from '../mvcc/auth-store.ts';
import type { Caller } from './api.ts';

export class LongLivedCallers {
  readonly #rules: AuthStore;
  /** One for each user that was asked for: its revision follows the rules. */
  readonly #known = new Map<string, { readonly user: string; revision: number }>();

  constructor(rules: AuthStore) {
    this.#rules = rules;
  }

  /** The caller, for something that lasts; one that was let in under older rules stays that. */
  lasting(caller: Caller | undefined): Caller | undefined {
    const { revision } = this.#rules;
    if (caller === undefined || caller.revision !== revision) return caller;
    const { user } = caller;
    if (this.#rules.user(user) === undefined) return caller;
    let known = this.#known.get(user);
    if (known === undefined) {
      known = { user, revision };
      this.#known.set(user, known);
    }
    return known;
  }

  /** To be called before anybody is judged by the new rules. */
  rulesChanged(): void {
    for (const caller of this.#known.values()) {
      // Somebody who gets this name later is somebody else.
      if (this.#rules.user(caller.user) === undefined) this.#known.delete(caller.user);
      else caller.revision = this.#rules.revision;
    }
  }
}
