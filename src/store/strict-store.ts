/** The types of a store with `strict: true`. Released programs may rely on the looser ones. */
import type { Jsonified } from './keys/jsonified.ts';
import type { OnceOptions, Run } from './locks/once.ts';
import type { Store } from './store.ts';

/** The methods whose types differ with `strict: true`. */
export interface StrictMethods {
  /** Like `Store.once`. The result is stored as JSON, so a `Date` comes back as a string. */
  once<Result>(
    name: string,
    work: (run: Run) => Result | Promise<Result>,
    options?: OnceOptions,
  ): Promise<Jsonified<Result>>;
}

/** A store that was opened with `strict: true`. */
export type StrictStore<Kind extends Store = Store> = StrictMethods & Kind;
