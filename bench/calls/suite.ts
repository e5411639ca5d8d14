/** The form of the rows of bench/calls.ts. This file has no effects, so that a test can read the rows. */
import type { Store } from '../../src/store.ts';

/** What a library without types here exports or returns. */
export type Untyped = ReturnType<NodeJS.Require>;

export interface Context {
  /** Fires when the suite's rows have been measured. */
  readonly signal: AbortSignal;
  readonly library: NodeJS.Require;
}

export interface OnQuorate extends Context {
  readonly store: Store;
  /** Imports an entry point of the measured build. */
  entry<Module>(name: string): Promise<Module>;
}

export interface OnRedis extends Context {
  /** A client of ioredis. */
  readonly redis: Untyped;
  readonly connection: { readonly host: string; readonly port: number };
}

/** The call on Quorate, its equivalent on Redis, and how many entries it handles if not one. */
type Row<Ours, Theirs> = readonly [
  quorate: (handles: Ours) => unknown,
  redis?: ((handles: Theirs) => unknown) | undefined,
  entries?: number | 'all',
];

export interface Suite<Ours = unknown, Theirs = unknown> {
  quorate(context: OnQuorate): Ours | Promise<Ours>;
  redis?(context: OnRedis): Theirs | Promise<Theirs>;
  /** Stores the entries that the rows work on. It is called again for keys that exist. */
  readonly fill?: readonly [
    quorate: (handles: Ours, keys: string[]) => unknown,
    redis?: (handles: Theirs, keys: string[]) => unknown,
  ];
  /** A name has the form `Type.method + method, remark`. A call that removes is paired with one that adds. */
  readonly rows: Readonly<Record<string, Row<Ours, Theirs>>>;
}

export const suite = <Ours, Theirs>(given: Suite<Ours, Theirs>) => given as Suite;
/** For a library whose calls are the same on both systems. */
export const both = <Call>(call: Call) => [call, call] as const;

/** How many entries the open suite holds. */
export const stored = { count: 0 };
export const value = 'x'.repeat(256);
/** The message of the errors that a row causes. They are not printed. */
export const plannedFailure = 'planned';
export const dayMs = 86_400_000;
/** The entries of a bulk call. */
export const page = 100;
let freshCount = 0;

/** A stored key. */
export const any = (): string => `k${Math.floor(Math.random() * stored.count)}`;
/** A key that no process has used. */
export const fresh = (): string => `f${process.pid}-${freshCount++}`;
export const many = <Each>(make: () => Each): Each[] => Array.from({ length: page }, make);
/** Different stored keys. */
export function some(): string[] {
  const first = Math.floor(Math.random() * (stored.count - page));
  return Array.from({ length: page }, (_, at) => `k${first + at}`);
}
export const nothing = (): void => {};
export const each = (keys: string[], call: (key: string) => unknown) =>
  Promise.all(keys.map((key) => call(key)));

/** Runs the calls in order, with one new key. */
export const withFresh =
  <Handles>(...calls: ((handles: Handles, key: string) => unknown)[]) =>
  async (handles: Handles): Promise<void> => {
    const key = fresh();
    for (const call of calls) await call(handles, key);
  };

/** Reads a source to its end, or until `signal` ends it. */
export async function exhaust<Each>(
  source: AsyncIterable<Each>,
  onEach: (each: Each) => unknown = nothing,
  signal?: AbortSignal,
): Promise<void> {
  try {
    for await (const each of source) onEach(each);
  } catch (error) {
    if (!signal?.aborted) throw error;
  }
}

/** Lets a call last until its own message has come back. */
export class Echoes {
  readonly #waiting = new Map<string, () => void>();

  readonly hear = (key: string): void => {
    this.#waiting.get(key)?.();
    this.#waiting.delete(key);
  };

  of(send: (key: string) => unknown): Promise<unknown> {
    const key = fresh();
    return Promise.all([new Promise<void>((heard) => this.#waiting.set(key, heard)), send(key)]);
  }
}
