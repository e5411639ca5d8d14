/**
 * Records which top-level fields of its session a request reads and assigns.
 *
 * The session must stay an ordinary object, because `structuredClone()` rejects a proxy. So its fields become
 * accessors, and a proxy among its prototypes sees the lookups of absent ones. `Object.keys()`,
 * `Object.hasOwn()`, `delete`, and `in` for a present field go unseen, which `merge` allows for.
 */
import { newAttachments } from './attached.ts';

type Name = string | symbol;

/** `JSON.stringify()` looks up the first. The second can ask about any field. */
const listingMethods: ReadonlySet<Name> = new Set(['toJSON', 'hasOwnProperty']);
const inspectMethod = Symbol.for('nodejs.util.inspect.custom');
const uses = newAttachments<FieldUse>();

/**
 * It is also the handler of the proxy, whose traps are `get`, `has`, `set` and `ownKeys`. It must not refer to
 * the session: V8 keeps accessors and prototypes until a full garbage collection, and the session has its request.
 */
export class FieldUse implements ProxyHandler<object> {
  readonly #prototype: object;
  /** With `cookie`. */
  readonly #loadedNames: readonly string[];
  /** Includes the fields that were found absent. */
  readonly #read = new Set<Name>();
  #assigned: Set<Name> | undefined;
  #hasListed = false;
  #isPaused = false;

  /** Changes `session` in place. */
  constructor(session: object) {
    this.#prototype = Object.getPrototypeOf(session);
    this.#loadedNames = Object.keys(session).filter((name) =>
      this.#define(session, name, Reflect.get(session, name)),
    );
    Object.setPrototypeOf(session, new Proxy(Object.create(this.#prototype), this));
    uses.set(session, this);
  }

  /** Includes the fields that kept their value. */
  get assigned(): Set<Name> {
    this.#assigned ??= new Set();
    return this.#assigned;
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

  get(target: object, name: Name, receiver: object): unknown {
    const value = Reflect.get(target, name, receiver);
    if (uses.get(receiver) !== this) return value;
    // Otherwise `console.log()` would print `[Getter/Setter]` for each value.
    if (name === inspectMethod)
      return () =>
        Object.setPrototypeOf(
          this.paused(() => ({ ...receiver })),
          this.#prototype,
        );
    const isFastifysHash = typeof name === 'symbol' && name.description === 'hash';
    if (isFastifysHash) return () => this.paused(() => value.call(receiver));
    this.#noteRead(name);
    return value;
  }

  has(target: object, name: Name): boolean {
    this.#noteRead(name);
    return Reflect.has(target, name);
  }

  set(target: object, name: Name, value: unknown, receiver: object): boolean {
    const isNewField = uses.get(receiver) === this && !(name in target);
    if (!isNewField || typeof name === 'symbol') return Reflect.set(target, name, value, receiver);
    this.assigned.add(name);
    return this.#define(receiver, name, value);
  }

  /** Called by `for...in`. */
  ownKeys(target: object): Name[] {
    this.#hasListed ||= !this.#isPaused;
    return Reflect.ownKeys(target);
  }

  /** @returns false if the field cannot be changed */
  #define(session: object, name: string, initial: unknown): boolean {
    let value = initial;
    return Reflect.defineProperty(session, name, {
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
}

/** Runs a library's own code, whose reads the application's changes do not depend on. */
export function untracked<Result>(session: object | null | undefined, run: () => Result): Result {
  const use = session ? uses.get(session) : undefined;
  return use === undefined ? run() : use.paused(run);
}
