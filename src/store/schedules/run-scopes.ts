/**
 * Tells whether a caller is inside a run of a job. Tracking async context slows every promise down before
 * Node 24, so it is enabled only while a run lasts.
 */

/** The part of AsyncLocalStorage that is used. */
interface ScopeStorage {
  run<Result>(job: object, callback: () => Result): Result;
  getStore(): object | undefined;
  disable(): void;
}

class RunScopes {
  /** Set by the entry point, because this layer cannot import Node's modules. */
  storage: ScopeStorage | undefined;
  #open = 0;

  async run<Result>(job: object, work: () => Promise<Result>): Promise<Result> {
    const { storage } = this;
    if (storage === undefined) return work();
    this.#open++;
    try {
      return await storage.run(job, work);
    } finally {
      if (--this.#open === 0) storage.disable();
    }
  }

  isInside(job: object): boolean {
    return this.storage?.getStore() === job;
  }
}

export const runScopes: RunScopes = new RunScopes();
