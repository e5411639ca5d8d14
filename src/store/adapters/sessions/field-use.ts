/** Records which top-level fields of its session a request reads and assigns. */

export class FieldUse {
  /** Includes fields that were found absent. */
  readonly read = new Set<string | symbol>();
  /** Includes deleted fields, and those that kept their value. */
  readonly assigned = new Set<string | symbol>();
  /** Whether the request listed the fields, which reads the absence of all others. */
  hasListed = false;
  isPaused = false;
}

/** The libraries' methods that hash the whole session. */
const hashingMethods: ReadonlySet<string | symbol> = new Set(['save', 'isModified']);
const uses = new WeakMap<object, FieldUse>();

/** Returns the object that the application gets in place of `session`. */
export function tracked<Session extends object>(session: Session, use: FieldUse): Session {
  const read = (name: string | symbol): void => {
    if (!use.isPaused) use.read.add(name);
  };
  const proxy = new Proxy(session, {
    get(target, name) {
      read(name);
      const value: unknown = Reflect.get(target, name);
      return typeof value === 'function' && hashingMethods.has(name) ? value.bind(target) : value;
    },
    has(target, name) {
      read(name);
      return Reflect.has(target, name);
    },
    getOwnPropertyDescriptor(target, name) {
      read(name);
      return Reflect.getOwnPropertyDescriptor(target, name);
    },
    ownKeys(target) {
      if (!use.isPaused) use.hasListed = true;
      return Reflect.ownKeys(target);
    },
    set(target, name, value) {
      use.assigned.add(name);
      return Reflect.set(target, name, value);
    },
    deleteProperty(target, name) {
      use.assigned.add(name);
      return Reflect.deleteProperty(target, name);
    },
  });
  uses.set(proxy, use);
  return proxy;
}

/** Runs a library's own code, whose reads the application's changes do not depend on. */
export function untracked<Result>(session: object | null | undefined, run: () => Result): Result {
  const use = session ? uses.get(session) : undefined;
  if (use === undefined || use.isPaused) return run();
  use.isPaused = true;
  try {
    return run();
  } finally {
    use.isPaused = false;
  }
}
