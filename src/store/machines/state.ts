/** The state object of one definition, which runs handlers against a copy. */
import { equalBytes } from '../../base/compare-bytes.ts';
import { QuorateError } from '../../base/errors.ts';
import { isThenable, ownValue } from '../../machine/answer.ts';
import { strictState } from '../../machine/assignments.ts';
import { checkedCollection } from '../../machine/checked-table.ts';
import type { StateCell } from '../../machine/collections.ts';
import { cell, Part } from '../../machine/parts.ts';
import { RunChecks } from '../../machine/run-checks.ts';
import { decodeValue } from '../../machine/value-reader.ts';
import { encodeValue } from '../../machine/value-writer.ts';
import type { Batch } from './batch.ts';
import type { Copy } from './copy.ts';
import { FieldTable } from './field-table.ts';
import type { Shape } from './layout.ts';
import type { Scope } from './scope.ts';
import { type Declaration, declared, initialOf } from './shape.ts';

/** A cell, or a plain value, which is stored like one. */
interface Single {
  readonly table: FieldTable;
  /** Without copies or checks. */
  readonly cell: StateCell<unknown>;
}

/** A plain value that the running command has used, and may change in place. */
interface Draft {
  readonly before: Uint8Array;
  value: unknown;
}

let states = 0;

export class State {
  /** Tells it from the states of other definitions. */
  readonly id = ++states;
  /** What handlers get. */
  readonly fields: Record<string, unknown>;
  readonly #tables: FieldTable[] = [];
  readonly #singles: Single[] = [];
  readonly #drafts = new Map<Single, Draft>();
  readonly #definition: Declaration;
  /** The records that lack nothing of the definition. */
  readonly #complete = new WeakSet<Shape>();
  #scope: Scope | undefined;

  /** @throws QuorateError `invalid-name`, `unsupported-value` */
  constructor(definition: Declaration) {
    this.#definition = definition;
    const fields = {};
    for (const [name, field] of Object.entries(definition.state)) {
      const access = { __proto__: null, enumerable: true, ...this.#open(name, field) };
      Object.defineProperty(fields, name, access);
    }
    this.fields = strictState(fields);
  }

  /** The scope of a command, or of a query if there is no batch. */
  scopeOn(copy: Copy, batch?: Batch, reads?: Scope['reads']): Scope {
    const stored = batch?.shape ?? copy.shape?.fields;
    const isComplete = stored !== undefined && this.#complete.has(stored);
    const shape = isComplete ? stored : declared(stored, this.#definition, copy);
    if (!isComplete && shape === stored) this.#complete.add(shape);
    return { copy, batch, reads, shape, checks: new RunChecks(batch ? 'command' : 'query') };
  }

  /**
   * Whether opening has anything to store.
   * @throws QuorateError `wrong-machine`
   */
  needsOpening(copy: Copy): boolean {
    const scope = this.scopeOn(copy);
    const isRecordDue = copy.head !== undefined && scope.shape !== copy.shape?.fields;
    return this.run(scope, () => {
      for (const table of this.#tables) table.check();
      const isDue = ({ table }: Single): boolean => !table.isStoredIn(copy) || table.isIncomplete;
      return isRecordDue || this.#singles.some(isDue);
    }) as boolean;
  }

  /** A command that stores the initial values, so that a release with other ones does not change the state. */
  readonly storeInitialValues = (): void => {
    for (const table of this.#tables) table.check();
    for (const single of this.#singles) {
      const { table, cell } = this.#storeInitial(single);
      if (table.isIncomplete) table.set(0, cell.value);
    }
  };

  /** Calls a handler, and returns a copy of its result. */
  run(scope: Scope, handler: () => unknown): unknown {
    this.#scope = scope;
    try {
      const result = handler();
      if (isThenable(result)) throw notSynchronous(result);
      if (isIterator(result)) throw iteratorReturned();
      scope.checks.finish();
      for (const [{ cell }, { before, value }] of this.#drafts)
        if (!equalBytes(before, encodeValue(value))) cell.value = value;
      return ownValue(result);
    } catch (error) {
      throw scope.checks.fault ?? error;
    } finally {
      // Clearing allocates, even if the map is empty.
      if (this.#drafts.size > 0) this.#drafts.clear();
      this.#scope = undefined;
    }
  }

  #open(name: string, field: unknown): PropertyDescriptor {
    const part = field instanceof Part ? field : cell(field);
    const { kind, entriesMax } = part;
    const table = new FieldTable({
      name,
      kind,
      entriesMax,
      initial: initialOf(part),
      scope: this.#currentScope,
    });
    const collection = checkedCollection(name, part, table, () => this.#scope?.checks);
    this.#tables.push(table);
    if (kind !== 'cell') return { value: collection };
    const single = { table, cell: part.over(table) as StateCell<unknown> };
    const checked = collection as StateCell<unknown>;
    this.#singles.push(single);
    if (part === field) return { get: () => this.#storeInitial(single) && checked };
    return {
      get: () => (this.#currentScope().batch ? this.#draft(single).value : checked.value),
      set: (value: unknown) => {
        table.requireCommand();
        this.#draft(single).value = value;
      },
    };
  }

  #storeInitial(single: Single): Single {
    const { table, cell } = single;
    const { batch, copy } = this.#currentScope();
    const isDue = batch !== undefined && !table.isStoredIn(copy) && !table.has(0);
    if (isDue) table.set(0, cell.value);
    return single;
  }

  /** A plain value is decoded when it is first used, so that other commands do not depend on it. */
  #draft(single: Single): Draft {
    let draft = this.#drafts.get(single);
    if (draft === undefined) {
      const before = encodeValue(this.#storeInitial(single).cell.value);
      draft = { before, value: decodeValue(before) };
      this.#drafts.set(single, draft);
    }
    return draft;
  }

  readonly #currentScope = (): Scope => {
    if (this.#scope !== undefined) return this.#scope;
    const text = 'the state was used after its command or query had returned: do not await in them';
    throw new QuorateError('read-only', text);
  };
}

function isIterator(value: unknown): boolean {
  return typeof (value as Partial<Iterator<unknown>> | null | undefined)?.next === 'function';
}

function iteratorReturned(): QuorateError {
  const text = 'a command or query cannot return an iterator: spread it, as in [...seats.keys()]';
  return new QuorateError('unsupported-value', text);
}

function notSynchronous(result: PromiseLike<unknown>): Error {
  // The caller gets the error below. The promise would only fail for using the state too late.
  result.then(undefined, () => {});
  const text = 'commands and queries must be synchronous: await before the call, or push a job';
  return new TypeError(text);
}
