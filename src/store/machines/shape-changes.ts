/** Compares a stored state with its definition. A rollback looks like a mistake, so differences only warn. */
import { isPlainObject } from '../../base/type-checks.ts';
import { peekValue } from '../../machine/frozen-value.ts';
import { Part } from '../../machine/parts.ts';
import type { StateShape } from '../../machine/shape.ts';
import { nameOfWire, wireName } from '../backends/key-layout.ts';
import type { Copy } from './copy.ts';

/** The text of each warning. */
export function* shapeChanges(
  { state, retired }: { readonly state: StateShape; readonly retired: readonly string[] },
  copy: Copy,
): Iterable<string> {
  for (const field of copy.fields) {
    const name = nameOfWire(field.name);
    const isKnown = Object.hasOwn(state, name) || retired.includes(name);
    if (!isKnown && field.entries.size > 0)
      yield `the stored field ${name} has entries, but the machine does not define it: a renamed field starts empty, so restore its name, or list it in \`retired\` if its data is no longer needed. This is expected after a rollback`;
  }
  for (const [name, declared] of Object.entries(state)) {
    const initial = declared instanceof Part ? peekValue(declared.initial) : declared;
    const stored = peekValue(copy.field(wireName(name)).get(0)?.value);
    for (const path of missingProperties(name, initial, stored))
      yield `${path} is in the machine's initial value, but not in the stored one, so it reads as undefined: set it with a command, or make it a field of its own`;
  }
}

function* missingProperties(path: string, initial: unknown, stored: unknown): Iterable<string> {
  if (!isRecord(initial) || !isRecord(stored)) return;
  for (const [name, value] of Object.entries(initial)) {
    const inner = `${path}.${name}`;
    if (Object.hasOwn(stored, name)) yield* missingProperties(inner, value, stored[name]);
    else if (value !== undefined) yield inner;
  }
}

function isRecord(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && isPlainObject(value);
}
