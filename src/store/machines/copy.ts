/**
 * A process's copy of every key of one machine. Only the load and the watch change it for good: a batch
 * undoes its changes before anything else can see them.
 */
import { latin1 } from '../../base/latin1.ts';
import { freezeValue } from '../../machine/frozen-value.ts';
import type { Key } from '../../machine/key.ts';
import { keyFromBytes } from '../../machine/key-bytes.ts';
import { absent, keyTree } from '../../machine/key-tree.ts';
import { decodeValue } from '../../machine/value-reader.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { entryHeapBytes } from './heap-size.ts';
import { KeptResults } from './kept-results.ts';
import {
  commitFolder,
  dataFolder,
  decodeHead,
  folders,
  generationLength,
  type Head,
  headKey,
  type Shape,
  shapeKey,
  ticketFolder,
} from './layout.ts';

export interface Entry {
  /** As `freezeValue` returns it, or an {@link Undecodable}. */
  readonly value: unknown;
  readonly revision: number;
  /** The size of the value, and of the key within its generation. */
  readonly bytes: number;
}

/** Stands for a value that this release cannot decode. Only the calls that read it fail. */
export class Undecodable {
  readonly cause: unknown;

  constructor(cause: unknown) {
    this.cause = cause;
  }
}

export class Field {
  readonly name: ByteString;
  readonly markerKey: ByteString;
  readonly entries = keyTree<Entry>();
  /** Undefined until the field is first written. */
  marker: { readonly kind: string; readonly revision: number } | undefined;

  constructor(name: ByteString) {
    this.name = name;
    this.markerKey = folders.marker + name;
  }

  get(key: Key): Entry | undefined {
    const entry = this.entries.get(key);
    return entry === absent ? undefined : entry;
  }

  /** Returns the previous entry. */
  replace(key: Key, entry: Entry | undefined): Entry | undefined {
    const before = entry === undefined ? this.entries.delete(key) : this.entries.set(key, entry);
    return before === absent ? undefined : before;
  }
}

export interface Ticket {
  /** The revision at which its holder joined the line. Older tickets go first. */
  readonly place: number;
  readonly keys: readonly ByteString[];
  readonly patienceMs: number;
}

const slash = 0x2f;

/** It holds one generation. A deletion of the machine ends it. */
export class Copy {
  head: Head | undefined;
  /** The revisions of the recent commits by id, oldest first. */
  commits = new Map<string, number>();
  /** Undefined in an empty machine, and in one that only 0.8 or older has opened. */
  shape: { readonly fields: Shape; readonly revision: number } | undefined;
  readonly tickets = new Map<string, Ticket>();
  readonly results = new KeptResults();
  /** The number of entries, and their stored size. */
  size = 0;
  bytes = 0;
  /** Called with each key of the generation that the watch changes. */
  onChange: ((key: ByteString) => void) | undefined;
  #entryHeapBytes = 0;
  readonly #prefixLength: number;
  #generation: string | undefined;
  readonly #fields = new Map<ByteString, Field>();

  constructor(prefix: ByteString) {
    this.#prefixLength = prefix.length;
  }

  /** An estimate. */
  get heapBytes(): number {
    return this.#entryHeapBytes + this.results.heapBytes;
  }

  get fields(): Iterable<Field> {
    return this.#fields.values();
  }

  field(name: ByteString): Field {
    if (!this.#fields.has(name)) this.#fields.set(name, new Field(name));
    return this.#fields.get(name)!;
  }

  /** Whether the copy includes this commit. False for one that is no longer recent. */
  includes(head: Head): boolean {
    return this.commits.get(head.id) === head.revision;
  }

  /** Call it after a load, which adds the commits in the order of their ids. */
  sortCommits(): void {
    this.commits = new Map([...this.commits].sort(([, a], [, b]) => a - b));
  }

  /** Stores or deletes a key. Keys in other folders are a later release's, and are ignored. */
  take(kv: KeyValue, exists: boolean): void {
    const generationAt = this.#prefixLength + dataFolder.length;
    if (latin1(kv.key, this.#prefixLength, generationAt) !== dataFolder)
      return this.#takeControl(kv, exists);
    const generation = latin1(kv.key, generationAt, generationAt + generationLength);
    // Only the current generation is written. Earlier ones may still be being deleted.
    if (exists) this.#generation = generation;
    if (generation === this.#generation)
      this.#takeData(kv, generationAt + generationLength + 1, exists);
  }

  #takeControl(kv: KeyValue, exists: boolean): void {
    const key = latin1(kv.key, this.#prefixLength);
    if (key === headKey) this.head = exists ? decodeHead(kv.value, kv.modRevision) : undefined;
    else if (key.startsWith(commitFolder)) this.#takeCommit(key, exists ? kv : undefined);
    else if (key.startsWith(ticketFolder))
      setOrDelete(this.tickets, key.slice(ticketFolder.length), exists ? ticketOf(kv) : undefined);
  }

  #takeCommit(key: ByteString, kv: KeyValue | undefined): void {
    setOrDelete(this.commits, key.slice(commitFolder.length), kv?.modRevision);
    if (kv === undefined) this.results.take(key, undefined);
    else if (kv.value.length > 0) {
      const bytes = key.length + kv.value.length;
      this.results.take(key, { value: latin1(kv.value), revision: kv.modRevision, bytes });
    }
  }

  #takeData(kv: KeyValue, folderAt: number, exists: boolean): void {
    const { key, modRevision: revision } = kv;
    const nameAt = key.indexOf(slash, folderAt) + 1;
    this.onChange?.(latin1(key, folderAt));
    switch (latin1(key, folderAt, nameAt)) {
      case folders.entry:
        return this.#takeEntry(key, nameAt, exists ? entryOf(kv, folderAt) : undefined);
      case folders.result:
      case folders.call:
        return this.results.take(latin1(key, folderAt), exists ? entryOf(kv, folderAt) : undefined);
      case folders.shape:
        if (latin1(key, folderAt) === shapeKey)
          this.shape = exists ? { fields: decodeValue(kv.value) as Shape, revision } : undefined;
        return;
      case folders.marker:
        this.field(latin1(key, nameAt)).marker = exists
          ? { kind: latin1(kv.value), revision }
          : undefined;
    }
  }

  #takeEntry(stored: Uint8Array, fieldAt: number, entry: Entry | undefined): void {
    const keyAt = stored.indexOf(slash, fieldAt) + 1;
    const key = keyFromBytes(stored, keyAt);
    const before = this.field(latin1(stored, fieldAt, keyAt - 1)).replace(key, entry);
    this.#entryHeapBytes += entryHeapBytes(key, entry) - entryHeapBytes(key, before);
    this.size += Number(entry !== undefined) - Number(before !== undefined);
    this.bytes += (entry?.bytes ?? 0) - (before?.bytes ?? 0);
  }
}

function setOrDelete<Value>(map: Map<string, Value>, key: string, value: Value | undefined): void {
  if (value === undefined) map.delete(key);
  else map.set(key, value);
}

function entryOf({ key, value, modRevision: revision }: KeyValue, folderAt: number): Entry {
  const bytes = key.length - folderAt + value.length;
  try {
    return { value: freezeValue(decodeValue(value)), revision, bytes };
  } catch (cause) {
    return { value: new Undecodable(cause), revision, bytes };
  }
}

function ticketOf({ value, modRevision }: KeyValue): Ticket {
  const [keys, patienceMs, keptPlace] = decodeValue(value) as [ByteString[], number, number?];
  return { place: keptPlace ?? modRevision, keys, patienceMs };
}
