/**
 * Tells whether a caller is inside a run of a job. Tracking async context slows every promise down before
 * Node 24, so it is enabled only while a run lasts.
 */

interface Scope {
  readonly job: object;
  /** A timer or connection that the run has left behind still has its context. */
  hasEnded: boolean;
}

/** The part of AsyncLocalStorage that is used. */
interface ScopeStorage {
  run<Result>(scope: Scope, callback: () => Result): Result;
  getStore(): Scope | undefined;
  disable(): void;
}

class RunScopes {
  /** Set by the entry point, because this layer cannot import Node's modules. */
  storage: ScopeStorage | undefined;
  #open = 0;

  async run<Result>(job: object, work: () => Promise<Result>): Promise<Result> {
    const { storage } = this;
    if (storage === undefined) return work();
    const scope = { job, hasEnded: false };
    this.#open++;
    try {
      return await storage.run(scope, work);
    } finally {
      scope.hasEnded = true;
      if (--this.#open === 0) storage.disable();
    }
  }

  isInside(job: object): boolean {
    const scope = this.storage?.getStore();
    return scope?.job === job && !scope.hasEnded;
  }
}

export const runScopes: RunScopes = new RunScopes();
