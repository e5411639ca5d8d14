/** The values that this process has written or fetched, within `bytesMax`. Having one does not make it current. */

export interface Entry {
  readonly stamp: number;
  readonly key: string;
  readonly tags: readonly string[];
  /** By the writer's wall clock. */
  readonly expiresAtMs: number;
  readonly value: Uint8Array;
  /** The versions that it is valid for. A promise until its `set()` ends, and undefined if that fails. */
  proof: string | Promise<string | undefined>;
}

interface Node {
  readonly entry: Entry;
  older: Node | undefined;
  newer: Node | undefined;
}

const entryBytes = 600;
const tagBytes = 48;

export function sizeOf({ key, tags, value }: Pick<Entry, 'key' | 'tags' | 'value'>): number {
  const ofTags = tags.reduce((sum, tag) => sum + tagBytes + 2 * tag.length, 0);
  return entryBytes + 2 * key.length + ofTags + value.length;
}

export class Entries {
  bytes = 0;
  readonly #bytesMax: number;
  readonly #byStamp = new Map<number, Node>();
  readonly #byKey = new Map<string, Entry>();
  #oldest: Node | undefined;
  #newest: Node | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The key's entry that was added last. */
  latest(key: string): Entry | undefined {
    return this.#byKey.get(key);
  }

  peek(stamp: number): Entry | undefined {
    return this.#byStamp.get(stamp)?.entry;
  }

  /** Like `peek()`, and makes the entry the last to be evicted. */
  use(stamp: number): Entry | undefined {
    const node = this.#byStamp.get(stamp);
    if (node === undefined) return undefined;
    this.#unlink(node);
    this.#append(node);
    return node.entry;
  }

  add(entry: Entry): void {
    const size = sizeOf(entry);
    if (size > this.#bytesMax || this.#byStamp.has(entry.stamp)) return;
    while (this.bytes + size > this.#bytesMax) this.drop(this.#oldest!.entry.stamp);
    const node = { entry, older: undefined, newer: undefined };
    this.#byStamp.set(entry.stamp, node);
    this.#byKey.set(entry.key, entry);
    this.#append(node);
    this.bytes += size;
  }

  drop(stamp: number | undefined): void {
    const node = stamp === undefined ? undefined : this.#byStamp.get(stamp);
    if (node === undefined) return;
    const { entry } = node;
    this.#unlink(node);
    this.#byStamp.delete(entry.stamp);
    if (this.#byKey.get(entry.key) === entry) this.#byKey.delete(entry.key);
    this.bytes -= sizeOf(entry);
  }

  clear(): void {
    this.#byStamp.clear();
    this.#byKey.clear();
    this.#oldest = undefined;
    this.#newest = undefined;
    this.bytes = 0;
  }

  /** The most recently used first. */
  stamps(): number[] {
    const stamps: number[] = [];
    for (let node = this.#newest; node; node = node.older) stamps.push(node.entry.stamp);
    return stamps;
  }

  #unlink({ older, newer }: Node): void {
    if (older === undefined) this.#oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.#newest = older;
    else newer.older = older;
  }

  #append(node: Node): void {
    node.older = this.#newest;
    node.newer = undefined;
    if (this.#newest === undefined) this.#oldest = node;
    else this.#newest.newer = node;
    this.#newest = node;
  }
}
