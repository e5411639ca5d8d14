/** Describes the fields of a state in snapshots and backups. */
import type { PartFacts } from '../engine/group/machine.ts';
import { Part } from './parts.ts';
import type { StateShape } from './shape.ts';

/** Lists a state's fields in definition order. */
export function partsOf(state: StateShape): readonly PartFacts[] {
  return Object.entries(state).map(([name, part]) => {
    return { name, kind: part instanceof Part ? part.kind : 'value' };
  });
}

/** Whether both have the same names and kinds, in any order. */
export function sameParts(a: readonly PartFacts[], b: readonly PartFacts[]): boolean {
  const kinds = new Map(a.map(({ name, kind }) => [name, kind]));
  return kinds.size === b.length && b.every(({ name, kind }) => kinds.get(name) === kind);
}

/** Formats the fields as one human-readable line. */
export function partsText(parts: readonly PartFacts[]): string {
  return parts.map(({ name, kind }) => `${name}: ${kind}`).join(', ') || 'nothing';
}
