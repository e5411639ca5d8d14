/**
 * Tells which read a save of `@fastify/session` belongs to. The library only copies the enumerable fields of what
 * it read to a new object, so the link is one of them. It has no JSON, and is removed at the first save.
 */

const field = '__quorateLoaded';

class Link {
  readonly #loaded: object;

  constructor(loaded: object) {
    this.#loaded = loaded;
  }

  get loaded(): object {
    return this.#loaded;
  }

  toJSON(): undefined {}
}

/** Links every copy that `use` makes of `loaded`. */
export function linkCopies(loaded: unknown, use: () => void): void {
  if (typeof loaded !== 'object' || loaded === null) return use();
  Reflect.set(loaded, field, new Link(loaded));
  use();
  Reflect.deleteProperty(loaded, field);
}

/** What the session is a copy of, if it is linked. */
export function takeLoaded(session: object): object | undefined {
  const link: unknown = Object(session)[field];
  if (!(link instanceof Link)) return undefined;
  Reflect.deleteProperty(session, field);
  return link.loaded;
}
