/**
 * Tells whether waiting for a job's run would deadlock the caller. Tracking async context slows every promise
 * down before Node 24, so it is enabled only while a run lasts.
 */

interface Scope {
  readonly job: object;
  /** The jobs whose runs it waits for. They never lead back to its own. */
  readonly awaited: Set<object>;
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
  /** A timer or connection that a run has left behind still has its scope, which is no longer here. */
  readonly #open = new Set<Scope>();

  async run<Result>(job: object, work: () => Promise<Result>): Promise<Result> {
    const { storage } = this;
    if (storage === undefined) return work();
    const scope = { job, awaited: new Set<object>() };
    this.#open.add(scope);
    try {
      return await storage.run(scope, work);
    } finally {
      this.#open.delete(scope);
      if (this.#open.size === 0) storage.disable();
    }
  }

  /** Notes that the caller waits for the job's run. Returns false if that is its own run, or waits for it. */
  startWaiting(job: object): boolean {
    const scope = this.storage?.getStore();
    if (scope === undefined || !this.#open.has(scope)) return true;
    if (this.#leadsTo(job, scope.job)) return false;
    scope.awaited.add(job);
    return true;
  }

  #leadsTo(from: object, to: object): boolean {
    if (from === to) return true;
    const { awaited = [] } = [...this.#open].find(({ job }) => job === from) ?? {};
    return [...awaited].some((next) => this.#leadsTo(next, to));
  }
}

export const runScopes: RunScopes = new RunScopes();
