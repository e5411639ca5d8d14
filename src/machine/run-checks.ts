/**
 * Finds the changes of one command that would be lost: those to a value that it has read or has stored,
 * if it does not write that entry afterwards. Handlers get copies, because code that is not in strict mode
 * ignores an assignment to a frozen object.
 *
 * The rules and messages are part of a Raft group's replicated state.
 */
import { QuorateError } from '../base/errors.ts';
import { freezeValue, isFrozenAs, mutableCopy } from './frozen-value.ts';
import { freezeKey, type Key } from './key.ts';
import { absent, keyTree } from './key-tree.ts';

interface Field {
  readonly name: string;
}

/** An object that the handler holds. */
interface Watched {
  readonly field: Field;
  readonly key: Key;
  readonly value: object;
  /** What the entry held, as `freezeValue` returns it. */
  readonly frozen: unknown;
  /** The number of writes until then. */
  readonly writes: number;
  readonly wasSet: boolean;
}

/** A scan forgets the unchanged values after this many, so that it need not fit in memory. */
const watchedMax = 65_536;

export class RunChecks {
  /** It fails the run, even if the handler catches it. */
  fault: QuorateError | undefined;
  readonly #isCommand: boolean;
  /** By frozen value, so that two reads of an entry give the same object. */
  #copies: Map<unknown, object> | undefined;
  /** How many of `#watched` are in `#copies`, which a run that only scans never needs. */
  #indexed = 0;
  #watched: Watched[] = [];
  #reads = 0;
  /** Without a key, the field was cleared. */
  readonly #writes: { readonly field: Field; readonly key: Key | undefined }[] = [];

  constructor(kind: 'command' | 'query') {
    this.#isCommand = kind === 'command';
  }

  /** The number of objects that the handler has got. */
  get reads(): number {
    return this.#reads;
  }

  /**
   * Returns what the handler gets for a table's value.
   * @param isFirst whether the caller knows that this run has not read the entry
   */
  read(field: Field, key: Key, stored: object, isFirst = this.#reads === 0): object {
    const isShared = Object.isFrozen(stored);
    const known = isShared && !isFirst ? this.#copyOf(stored) : undefined;
    if (known !== undefined) return known;
    if (++this.#reads % watchedMax === 0) this.#forgetUnchanged();
    const value = isShared ? mutableCopy(stored) : stored;
    if (isShared || this.#isCommand)
      this.#watch(field, key, value, isShared ? stored : freezeValue(stored), false);
    return value;
  }

  /** @param frozen the value as `freezeValue` returns it, if the table has that */
  wrote(field: Field, key: Key | undefined, value?: unknown, frozen?: unknown): void {
    this.#writes.push({ field, key: key === undefined ? key : freezeKey(key) });
    if (typeof value === 'object' && value !== null)
      this.#watch(field, key!, value, frozen ?? freezeValue(value), true);
  }

  /** Call it when the handler has returned. @throws QuorateError `read-only`, or the fault */
  finish(): void {
    if (this.fault !== undefined) throw this.fault;
    if (!this.#isCommand) return;
    const changed = this.#watched.filter(hasChanged);
    if (changed.length === 0) return;
    const lastWrite = this.#lastWrites();
    // One object may be filled and stored again and again.
    const lastSets = new Map<object, Watched>();
    for (const each of this.#watched) if (each.wasSet) lastSets.set(each.value, each);
    for (const each of changed) {
      const isSetAgain = each.wasSet && lastSets.get(each.value) !== each;
      if (!isSetAgain && lastWrite(each) <= each.writes) throw lostChange(each);
    }
  }

  #watch(field: Field, key: Key, value: object, frozen: unknown, wasSet: boolean): void {
    const writes = this.#writes.length;
    this.#watched.push({ field, key: freezeKey(key), value, frozen, writes, wasSet });
  }

  #copyOf(stored: object): object | undefined {
    this.#copies ??= new Map();
    while (this.#indexed < this.#watched.length) {
      const { frozen, value, wasSet } = this.#watched[this.#indexed++]!;
      if (!wasSet) this.#copies.set(frozen, value);
    }
    return this.#copies.get(stored);
  }

  #forgetUnchanged(): void {
    const mayBeLost = (each: Watched) => this.#isCommand && (each.wasSet || hasChanged(each));
    this.#watched = this.#watched.filter(mayBeLost);
    this.#copies = undefined;
    this.#indexed = this.#watched.length;
  }

  /** Returns a function that gives the number of an entry's last write, or 0. */
  #lastWrites(): (entry: Watched) => number {
    const written = keyTree<number>();
    const cleared = new Map<string, number>();
    for (const [at, { field, key }] of this.#writes.entries())
      if (key === undefined) cleared.set(field.name, at + 1);
      else written.set([field.name, key], at + 1);
    return ({ field, key }) => {
      const last = written.get([field.name, key]);
      return Math.max(last === absent ? 0 : last, cleared.get(field.name) ?? 0);
    };
  }
}

const hasChanged = ({ value, frozen }: Watched): boolean => !isFrozenAs(value, frozen);

function lostChange({ field, wasSet }: Watched): QuorateError {
  const text = wasSet
    ? `a command changed a value after storing it in ${field.name}, so the change is dropped: call set() after the last change`
    : `a command changed a value that it read from ${field.name}, but did not store it: set the entry afterwards, or change a copy`;
  return new QuorateError('read-only', text);
}
