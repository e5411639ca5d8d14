/**
 * The record of what a machine's definitions have declared. It tells a renamed field from a rollback, and
 * a new property from one that a command has deleted. No field or property ever leaves it.
 *
 * Release 0.8 does not keep it, so a field that is stored but not recorded counts as declared, as it is.
 */
import { isPlainObject } from '../../base/type-checks.ts';
import { peekValue } from '../../machine/frozen-value.ts';
import { Part } from '../../machine/parts.ts';
import type { StateShape } from '../../machine/shape.ts';
import { nameOfWire, wireName } from '../backends/key-layout.ts';
import type { Copy } from './copy.ts';
import type { FieldShape, PropertyState, Shape } from './layout.ts';

export interface Declaration {
  readonly state: StateShape;
  readonly retired: readonly string[];
}

type Properties = FieldShape['properties'];
type Plain = Record<string, unknown>;

/** The record with a definition's additions; the same object if it has none. */
export function declared(stored: Shape | undefined, definition: Declaration, copy: Copy): Shape {
  const marked = [...copy.fields]
    .filter(({ marker }) => marker)
    .map(({ name }) => nameOfWire(name));
  const known = new Set([...(stored?.keys() ?? []), ...marked]);
  const omits = (name: string): boolean => isOmitted(definition, name);
  let shape = stored ?? new Map<string, FieldShape>();
  for (const [name, field] of Object.entries(definition.state)) {
    const before = shape.get(name);
    const isNew = stored !== undefined && !known.has(name);
    const replaces = (isNew ? [...known] : (before?.replaces ?? [])).filter(omits);
    const properties = new Map(before?.properties);
    for (const path of pathsOf(initialOf(field)))
      if (!properties.has(path)) properties.set(path, before === undefined ? 'first' : 'added');
    const isSame =
      replaces.length === before?.replaces.length && properties.size === before.properties.size;
    if (!isSame) shape = new Map(shape).set(name, { replaces, properties });
  }
  return shape;
}

/** The initial value of a cell or plain value. */
export function initialOf(field: unknown): unknown {
  return field instanceof Part ? peekValue(field.initial) : field;
}

export function hasLaterProperties({ properties }: FieldShape): boolean {
  return properties.values().some((state) => state !== 'first');
}

/**
 * The value with the added properties that it lacks; the same object if there are none. Every read does
 * this, because older code may replace the whole value at any time.
 */
export function completed(value: unknown, initial: unknown, states: Properties, at = ''): unknown {
  if (!isRecord(value) || !isRecord(initial)) return value;
  let result = value;
  for (const [name, first, path] of propertiesOf(initial, at)) {
    const isStored = Object.hasOwn(value, name);
    if (!isStored && states.get(path) !== 'added') continue;
    const inner = isStored ? completed(value[name], first, states, path) : first;
    if (!isStored || !Object.is(inner, value[name])) result = { ...result, [name]: inner };
  }
  return result;
}

/** The record after a command has stored a value. An added property that it knows but leaves out stays deleted. */
export function written(shape: Shape, name: string, value: unknown, initial: unknown): Shape {
  const field = shape.get(name)!;
  let { properties } = field;
  for (const [path, isStored] of presenceIn(value, initial)) {
    const state: PropertyState = isStored ? 'added' : 'deleted';
    const before = properties.get(path);
    if (before !== 'first' && before !== state) properties = new Map(properties).set(path, state);
  }
  if (properties === field.properties) return shape;
  return new Map(shape).set(name, { ...field, properties });
}

/** Warnings for state without a record, where a rollback looks like a mistake. */
export function* unrecordedChanges(definition: Declaration, copy: Copy): Iterable<string> {
  for (const { name, entries } of copy.fields)
    if (entries.size > 0 && isOmitted(definition, nameOfWire(name)))
      yield `the field ${nameOfWire(name)}, which release 0.8 or older stored, has entries but is not defined: if it was renamed, restore its name, and otherwise list it in \`retired\``;
  for (const [name, field] of Object.entries(definition.state)) {
    const value = peekValue(copy.field(wireName(name)).get(0)?.value);
    for (const [path, isStored] of presenceIn(value, initialOf(field)))
      if (!isStored)
        yield `${name}${path} is in the machine's initial value, but not in the one that release 0.8 or older stored, so it reads as undefined: set it with a command`;
  }
}

function isOmitted({ state, retired }: Declaration, name: string): boolean {
  return !Object.hasOwn(state, name) && !retired.includes(name);
}

function* pathsOf(initial: unknown): Iterable<string> {
  for (const [path] of presenceIn(initial, initial)) yield path;
}

/** For each declared property whose parent the value has: its path, and whether the value has it too. */
function* presenceIn(value: unknown, initial: unknown, at = ''): Iterable<[string, boolean]> {
  if (!isRecord(value) || !isRecord(initial)) return;
  for (const [name, first, path] of propertiesOf(initial, at)) {
    const isStored = Object.hasOwn(value, name);
    yield [path, isStored];
    if (isStored) yield* presenceIn(value[name], first, path);
  }
}

function* propertiesOf(initial: Plain, at: string): Iterable<[string, unknown, string]> {
  for (const [name, first] of Object.entries(initial))
    if (first !== undefined) yield [name, first, `${at}.${name.replace(/[.\\]/g, '\\$&')}`];
}

function isRecord(value: unknown): value is Plain {
  return typeof value === 'object' && value !== null && isPlainObject(value);
}
