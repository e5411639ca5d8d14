/**
 * Tells which events of one command repeat an idempotency key. An id can have 20,000 keys, and a command as
 * many events, so each list of keys is read only once. Such a list may grow meanwhile, but not change otherwise.
 */
import type { SentKey } from './journal.ts';

interface Keyed {
  readonly name: string;
  readonly idempotencyKey?: string | undefined;
}

interface Scan {
  /** How much of the list it has read. */
  length: number;
  /** The entries that have a wanted key, as `key/name`. A key has no slash. */
  readonly found: Set<string>;
}

export class ReceivedKeys {
  readonly #wanted: ReadonlySet<string | undefined>;
  readonly #scans = new Map<readonly SentKey[], Scan>();

  /** @param events all that it will be asked about */
  constructor(events: readonly Keyed[]) {
    this.#wanted = new Set(events.map(({ idempotencyKey }) => idempotencyKey));
  }

  isIn(sent: readonly SentKey[], { name, idempotencyKey }: Keyed): boolean {
    const scan = this.#scans.getOrInsertComputed(sent, () => ({ length: 0, found: new Set() }));
    for (; scan.length < sent.length; scan.length++) {
      const [sentName, sentKey] = sent[scan.length]!;
      if (this.#wanted.has(sentKey)) scan.found.add(`${sentKey}/${sentName}`);
    }
    return idempotencyKey !== undefined && scan.found.has(`${idempotencyKey}/${name}`);
  }
}
