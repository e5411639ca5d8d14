/**
 * The namespaces of the Keyv instances that use one adapter on a shared cache. Keyv assigns its namespace to the
 * adapter, so a second instance overwrites the first one's. Keyv 5 also puts it in each key, and Keyv 6 does not.
 */
import { QuorateError } from '../../base/errors.ts';
import type { CachedKey } from './cached-keyv.ts';
import { beginningOf } from './names.ts';

export class Namespaces {
  /** The latest assignment. */
  current: string | undefined;
  #isKeyv6 = false;
  #isAttached = false;
  /** Those of the instances before the latest one. */
  readonly #earlier = new Set<string | undefined>();
  /** That of the latest instance. Null if there is none. */
  #latest: string | undefined | null = null;

  /** Those of all instances. */
  get all(): (string | undefined)[] {
    return [...new Set(this.#earlier).add(this.#latest ?? this.current)];
  }

  /** An instance takes the adapter, or a listener is added to it. */
  attach(isKeyv6: boolean): void {
    if (this.#isKeyv6 && !isKeyv6) return;
    // The application may also have assigned a namespace itself, before any instance.
    if (this.#latest !== null && this.#isAttached) this.#earlier.add(this.#latest);
    this.#isAttached = true;
    // Keyv 6 assigns nothing if it has no namespace.
    this.#latest = isKeyv6 ? undefined : null;
    if (isKeyv6 && this.#earlier.size === 0) this.#latest = this.current;
    this.#isKeyv6 = isKeyv6;
  }

  /** @throws QuorateError `invalid-config` */
  assign(namespace: string | undefined): void {
    if (this.#isKeyv6 && this.#earlier.size > 0 && !this.#earlier.has(namespace)) {
      this.#latest = this.current;
      throw sharedAdapter();
    }
    this.current = namespace;
    this.#latest = namespace;
  }

  /** @throws QuorateError `invalid-config` if the key may be of several namespaces */
  keyOf(key: string): CachedKey {
    const namespace = this.current;
    if (this.#isKeyv6) {
      if (this.#latest !== namespace) throw sharedAdapter();
      return { key: beginningOf(namespace) + key, namespace };
    }
    if (this.#earlier.size === 0) return { key, namespace };
    const { all } = this;
    const owners = all.filter((each) => all.length === 1 || key.startsWith(beginningOf(each)));
    if (owners.length !== 1) throw sharedAdapter();
    return { key, namespace: owners[0] };
  }
}

function sharedAdapter(): QuorateError {
  const text = 'Keyv instances with different namespaces share a KeyvStorage: create one for each';
  return new QuorateError('invalid-config', text);
}
