/**
 * The namespaces of the Keyv instances that use one adapter. Each instance calls `on()` and then assigns its
 * namespace, which overwrites that of the one before. No later call says which instance made it, except that
 * Keyv 5 puts the namespace in each key. So a call that may be of several namespaces is rejected.
 */
import { QuorateError } from '../../base/errors.ts';
import { type WarningLogger, warnOnce } from '../../base/warnings.ts';
import type { CachedKey } from './cached-keyv.ts';
import { beginningOf } from './names.ts';

type Namespace = string | undefined;

export class Namespaces {
  /** The latest assignment. */
  current: Namespace;
  readonly #logger: WarningLogger | undefined;
  #isKeyv6 = false;
  /** What the application assigned before the first instance. Keyv 6 takes it if it has none of its own. */
  #preset: Namespace;
  /** That of the latest instance. Absent until there is one. */
  #latest: { namespace: Namespace } | undefined;
  /** Those of the instances before it. */
  readonly #earlier = new Set<Namespace>();
  #isAttached = false;

  constructor(logger: WarningLogger | undefined) {
    this.#logger = logger;
  }

  /** Those of all instances. */
  get all(): Namespace[] {
    return [...new Set(this.#earlier).add(this.#latest?.namespace ?? this.current)];
  }

  /** Call it for `on()`: an instance takes the adapter, or the application adds a listener. */
  attach(isKeyv6: boolean): void {
    const isListener = this.#isKeyv6 && !isKeyv6;
    if (isListener) return;
    if (this.#latest === undefined) this.#preset = this.current;
    else this.#earlier.add(this.#latest.namespace);
    // Keyv 5 always assigns next, but Keyv 6 only if it has a namespace.
    this.#latest = isKeyv6 ? { namespace: this.#preset } : undefined;
    this.#isAttached = true;
    this.#isKeyv6 = isKeyv6;
  }

  /** @throws QuorateError `invalid-config` */
  assign(namespace: Namespace): void {
    const isRejected = this.#isKeyv6 && this.#earlier.size > 0 && !this.#earlier.has(namespace);
    if (!isRejected) this.current = namespace;
    if (this.#isAttached) this.#latest = { namespace: this.current };
    if (isRejected) throw this.#sharedAdapter();
  }

  /** @throws QuorateError `invalid-config` if the key may be of several namespaces */
  keyOf(key: string): CachedKey {
    const namespace = this.current;
    if (this.#isKeyv6) {
      if (this.#latest?.namespace !== namespace) throw this.#sharedAdapter();
      return { key: beginningOf(namespace) + key, namespace };
    }
    if (this.#earlier.size === 0) return { key, namespace };
    const { all } = this;
    const owners = all.filter((each) => all.length === 1 || key.startsWith(beginningOf(each)));
    if (owners.length !== 1) throw this.#sharedAdapter();
    return { key, namespace: owners[0] };
  }

  /** @throws QuorateError `invalid-config` if there are several */
  requireOne(): void {
    if (this.all.length > 1) throw this.#sharedAdapter();
  }

  /** Also logs it, because Keyv 5 hides an adapter's errors by default. */
  #sharedAdapter(): QuorateError {
    const text =
      'Keyv instances with different namespaces share a KeyvStorage: create one for each';
    warnOnce(text, this.#logger);
    return new QuorateError('invalid-config', text);
  }
}
