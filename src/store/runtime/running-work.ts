/**
 * Tells a machine's command, or `acquire()`, which handler has called it. Tracking async context slows every
 * promise down before Node 24, so handlers are tracked only while a machine is open, and after an `acquire()`.
 */

/** A machine, as the work that holds idempotency keys in it sees it. */
export interface KeyKeeper {
  releaseKeys(work: string): void;
}

/** What a store knows about its work and its machines. */
export class StoreWork {
  /** For each of its workers, the attempts whose handlers are running, also after a timeout. */
  readonly attempts = new Set<Iterable<{ readonly work: Work }>>();
  /** The open machines in which some work holds keys. Set when the first machine opens. */
  keepersOf: ((work: string) => KeyKeeper[]) | undefined;
  /** Weak, because a handler that hangs never settles. */
  readonly #abandoned = new Set<WeakRef<Work>>();

  /** Call it when a worker stops waiting for a handler. */
  abandon(work: Work): void {
    const isKnown = this.abandoned().includes(work);
    if (!isKnown) this.#abandoned.add(new WeakRef(work));
  }

  /** The handlers that no worker waits for, but whose code may still run. */
  abandoned(): Work[] {
    const found: Work[] = [];
    for (const reference of this.#abandoned) {
      const work = reference.deref();
      if (work === undefined || work.hasSettled) this.#abandoned.delete(reference);
      else found.push(work);
    }
    return found;
  }
}

export interface WorkInit {
  /** The id that its handler sees, and a name that no other work has. A scheduled run and a `once` have neither. */
  readonly id?: string;
  readonly name?: string;
  /** The job that has called a `once`. */
  readonly job?: Work | undefined;
  readonly isWorkflow?: boolean;
  isRunning(): boolean;
}

/** One call of a handler. */
export class Work {
  readonly init: WorkInit;
  hasSettled = false;
  hasSucceeded = false;
  /** How the ids of its steps begin, once one has started. */
  stepPrefix: string | undefined;
  /** The period of tracking in which it began, if any. */
  period: number | undefined;
  /** The machines that it has called with its id. They may have closed since, or belong to another store. */
  keepers: Set<KeyKeeper> | undefined;
  /** Called, maybe repeatedly, once it has ended. A dropped handler awaits a durable call that never settles. */
  endListeners: Set<(how: 'ended' | 'dropped') => void> | undefined;

  constructor(init: WorkInit) {
    this.init = init;
  }

  get job(): Work {
    return this.init.job ?? this;
  }

  /** Whether it may run again, and would then use this idempotency key. */
  needs(key: string, contains = containsText): boolean {
    const { init, stepPrefix } = this;
    if (init.id === undefined || this.hasSucceeded) return false;
    return contains(key, init.id) || (stepPrefix !== undefined && key.includes(stepPrefix));
  }

  ended(how: 'ended' | 'dropped'): void {
    if (this.endListeners !== undefined) for (const listener of this.endListeners) listener(how);
  }

  /** Call it once the store has recorded the success. */
  succeeded({ keepersOf }: StoreWork): void {
    this.hasSucceeded = true;
    if (keepersOf === undefined && this.keepers === undefined) return;
    const name = this.init.name!;
    for (const keeper of new Set([...(keepersOf?.(name) ?? []), ...(this.keepers ?? [])]))
      keeper.releaseKeys(name);
  }
}

const containsText = (key: string, id: string): boolean => key.includes(id);
const isAlphanumeric = (character = ''): boolean => /[a-z\d]/i.test(character);

function containsWord(key: string, id: string): boolean {
  for (let at = key.indexOf(id); at >= 0; at = key.indexOf(id, at + 1))
    if (!isAlphanumeric(key[at - 1]) && !isAlphanumeric(key[at + id.length])) return true;
  return false;
}

/** The part of AsyncLocalStorage that is used. */
interface WorkStorage {
  run<Result>(work: Work | undefined, callback: () => Result): Result;
  getStore(): Work | undefined;
  disable(): void;
}

class RunningWork {
  /** Set by the entry point, because this layer cannot import Node's modules. */
  storage: WorkStorage | undefined;
  #openMachines = 0;
  #period = 0;
  #tracksAlways = false;

  get current(): Work | undefined {
    return this.storage?.getStore();
  }

  /** Calls a handler. */
  enter<Result>(work: Work, handle: () => Result): Result {
    const isTracking = this.#openMachines > 0 || this.#tracksAlways;
    if (!isTracking || this.storage === undefined) return handle();
    work.period = this.#period;
    return this.storage.run(work, handle);
  }

  /** Calls a handler that has no id. */
  async run<Result>(handle: () => Result | Promise<Result>): Promise<Result> {
    let isRunning = true;
    const work = new Work({ job: this.current?.job, isRunning: () => isRunning });
    try {
      return await this.enter(work, handle);
    } finally {
      isRunning = false;
    }
  }

  /**
   * The jobs that may have made a call outside their async context: one that began before a machine was opened
   * has none, and a pool or a batcher loses it. A job that has one must be named by a whole word, or the id
   * `1` would hold most keys of the requests that it runs beside.
   */
  findById(store: StoreWork, key: string): Work[] {
    const found = store.abandoned().filter((work) => this.#mayUse(work, key));
    for (const ofWorker of store.attempts)
      for (const { work } of ofWorker) if (this.#mayUse(work, key)) found.push(work);
    return found;
  }

  #mayUse(work: Work, key: string): boolean {
    return work.needs(key, work.period === this.#period ? containsWord : containsText);
  }

  /** The running jobs that have no async context. */
  untracked({ attempts }: StoreWork): Work[] {
    const found: Work[] = [];
    for (const ofWorker of attempts)
      for (const { work } of ofWorker) if (work.period !== this.#period) found.push(work);
    return found;
  }

  trackFromNow(): void {
    this.#tracksAlways = true;
  }

  machineOpened(): void {
    this.#openMachines++;
  }

  machineClosed(): void {
    if (--this.#openMachines > 0 || this.#tracksAlways) return;
    const { storage } = this;
    this.#period++;
    // Node 24 erases the context in which `disable()` is called, so give it one of its own.
    storage?.run(undefined, () => storage.disable());
  }
}

/** Shared by all stores, because a handler of one store may call a machine of another. */
export const runningWork: RunningWork = new RunningWork();
