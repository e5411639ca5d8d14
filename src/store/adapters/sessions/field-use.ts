/**
 * Records which top-level fields of its session a request reads and assigns.
 *
 * The session must stay an ordinary object, because `structuredClone()` rejects a proxy. So its fields become
 * accessors, and a proxy among its prototypes sees the lookups of absent ones. `Object.keys()`,
 * `Object.hasOwn()`, `delete`, and `in` for a present field go unseen, which `merge` allows for.
 */

type Name = string | symbol;

/** `JSON.stringify()` looks up the first. The second can ask about any field. */
const listingMethods: ReadonlySet<Name> = new Set(['toJSON', 'hasOwnProperty']);
const inspectMethod = Symbol.for('nodejs.util.inspect.custom');
const uses = new WeakMap<object, FieldUse>();

export class FieldUse {
  /** Includes the fields that kept their value. */
  readonly assigned = new Set<Name>();
  readonly #session: object;
  readonly #prototype: object;
  /** With `cookie`. */
  readonly #loadedNames: readonly string[];
  /** Includes the fields that were found absent. */
  readonly #read = new Set<Name>();
  #hasListed = false;
  #isPaused = false;

  /** Changes `session` in place. */
  constructor(session: object) {
    this.#session = session;
    this.#prototype = Object.getPrototypeOf(session);
    this.#loadedNames = Object.entries(session)
      .filter(([name, value]) => this.#define(name, value))
      .map(([name]) => name);
    Object.setPrototypeOf(session, new Proxy(Object.create(this.#prototype), this.#traps()));
    uses.set(session, this);
  }

  hasRead(name: string): boolean {
    // A spread or a clone shows only as a read of every field, and depends on the absence of all others.
    const mayHaveCopied = this.#loadedNames.every((each) => this.#read.has(each));
    return this.#hasListed || mayHaveCopied || this.#read.has(name);
  }

  paused<Result>(run: () => Result): Result {
    const wasPaused = this.#isPaused;
    this.#isPaused = true;
    try {
      return run();
    } finally {
      this.#isPaused = wasPaused;
    }
  }

  #copy(): object {
    return this.paused(() => ({ ...this.#session }));
  }

  /** @returns false if the field cannot be changed */
  #define(name: string, initial: unknown): boolean {
    let value = initial;
    return Reflect.defineProperty(this.#session, name, {
      configurable: true,
      enumerable: true,
      get: () => {
        this.#noteRead(name);
        return value;
      },
      set: (next: unknown) => {
        this.assigned.add(name);
        value = next;
      },
    });
  }

  #noteRead(name: Name): void {
    if (this.#isPaused) return;
    if (listingMethods.has(name)) this.#hasListed = true;
    else this.#read.add(name);
  }

  #traps(): ProxyHandler<object> {
    return {
      get: (target, name, receiver) => {
        const value = Reflect.get(target, name, receiver);
        if (receiver !== this.#session) return value;
        // Otherwise `console.log()` would print `[Getter/Setter]` for each value.
        if (name === inspectMethod)
          return () => Object.setPrototypeOf(this.#copy(), this.#prototype);
        const isFastifysHash = typeof name === 'symbol' && name.description === 'hash';
        if (isFastifysHash) return () => this.paused(() => value.call(receiver));
        this.#noteRead(name);
        return value;
      },
      has: (target, name) => {
        this.#noteRead(name);
        return Reflect.has(target, name);
      },
      set: (target, name, value, receiver) => {
        const isNewField = receiver === this.#session && !(name in target);
        if (!isNewField || typeof name === 'symbol')
          return Reflect.set(target, name, value, receiver);
        this.assigned.add(name);
        return this.#define(name, value);
      },
      // Called by `for...in`.
      ownKeys: (target) => {
        this.#hasListed ||= !this.#isPaused;
        return Reflect.ownKeys(target);
      },
    };
  }
}

/** Runs a library's own code, whose reads the application's changes do not depend on. */
export function untracked<Result>(session: object | null | undefined, run: () => Result): Result {
  const use = session ? uses.get(session) : undefined;
  return use === undefined ? run() : use.paused(run);
}
