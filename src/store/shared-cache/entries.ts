/** The values that this process has written or fetched, within `bytesMax`. Having one does not make it current. */
import type { Clock } from '../../ports/clock.ts';
import { type Expiring, ExpiryHeap } from './expiry-heap.ts';
import type { Baseline } from './read-lease.ts';

export interface Entry {
  readonly writeId: number;
  readonly key: string;
  readonly tags: readonly string[];
  /** By the writer's wall clock, or earlier if the cluster's time says so. */
  expiresAtMs: number;
  readonly value: Uint8Array;
  /** The versions that it is valid for. Until its `set()` has succeeded, a promise that resolves when that ends. */
  proof: string | Promise<unknown>;
  /** From before the last read that found it current. */
  baseline?: Baseline | undefined;
}

/** Undefined if the entry's `set()` fails. */
export async function proofOf(entry: Entry): Promise<string | undefined> {
  await entry.proof;
  return typeof entry.proof === 'string' ? entry.proof : undefined;
}

interface Node extends Expiring {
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
  readonly #clock: Clock;
  #byExpiry = new ExpiryHeap<Node>();
  readonly #byWriteId = new Map<number, Node>();
  readonly #byKey = new Map<string, Entry>();
  #oldest: Node | undefined;
  #newest: Node | undefined;

  constructor(bytesMax: number, clock: Clock) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  /** The key's entry that was added last. */
  latest(key: string): Entry | undefined {
    return this.#byKey.get(key);
  }

  peek(writeId: number): Entry | undefined {
    return this.#byWriteId.get(writeId)?.entry;
  }

  /** Like `peek()`, and makes the entry the last to be evicted. */
  use(writeId: number): Entry | undefined {
    const node = this.#byWriteId.get(writeId);
    if (node === undefined) return undefined;
    this.#unlink(node);
    this.#append(node);
    return node.entry;
  }

  /** Notes that a read has found the entry current. */
  confirm(entry: Entry, baseline: Baseline): void {
    entry.baseline = baseline;
    if (this.peek(entry.writeId) === entry) this.#byKey.set(entry.key, entry);
  }

  /** Makes an entry that is being replaced the least recently used. */
  retire(writeId: number): void {
    const node = this.#byWriteId.get(writeId)!;
    this.#unlink(node);
    node.older = undefined;
    node.newer = this.#oldest;
    if (this.#oldest === undefined) this.#newest = node;
    else this.#oldest.older = node;
    this.#oldest = node;
  }

  add(entry: Entry): void {
    const size = sizeOf(entry);
    if (size > this.#bytesMax || this.#byWriteId.has(entry.writeId)) return;
    while (this.bytes + size > this.#bytesMax) this.drop(this.#nextToEvict().entry.writeId);
    const { expiresAtMs } = entry;
    const node = { entry, expiresAtMs, position: 0, older: undefined, newer: undefined };
    this.#byExpiry.add(node);
    this.#byWriteId.set(entry.writeId, node);
    this.#byKey.set(entry.key, entry);
    this.#append(node);
    this.bytes += size;
  }

  drop(writeId: number | undefined): void {
    const node = writeId === undefined ? undefined : this.#byWriteId.get(writeId);
    if (node === undefined) return;
    const { entry } = node;
    this.#unlink(node);
    this.#byExpiry.delete(node);
    this.#byWriteId.delete(entry.writeId);
    if (this.#byKey.get(entry.key) === entry) this.#byKey.delete(entry.key);
    this.bytes -= sizeOf(entry);
  }

  clear(): void {
    this.#byWriteId.clear();
    this.#byKey.clear();
    this.#byExpiry = new ExpiryHeap();
    this.#oldest = undefined;
    this.#newest = undefined;
    this.bytes = 0;
  }

  /** The most recently used first. */
  writeIds(): number[] {
    const writeIds: number[] = [];
    for (let node = this.#newest; node; node = node.older) writeIds.push(node.entry.writeId);
    return writeIds;
  }

  #nextToEvict(): Node {
    const first = this.#byExpiry.first!;
    return first.expiresAtMs <= this.#clock.wallMs() ? first : this.#oldest!;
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
