/** Makes well-formed arguments malformed. */
import type { SeededRandom } from '../../../../src/base/seeded-random.ts';

const junk: readonly unknown[] = [
  ...[null, true, -1, -0, 0.5, 1e308, 2 ** 53, '', '/', '\u0100', '\ud800', '__proto__', [], {}],
  ...[[[]], { length: 1 }, JSON.parse('{"__proto__":{"id":"x"}}')],
];

/** Replaces, removes or adds one value somewhere inside. */
export function malform(value: unknown, random: SeededRandom): unknown {
  const below = (count: number): number => Math.floor(random.fraction() * count);
  const pick = <Value>(values: readonly Value[]): Value => values[below(values.length)]!;
  if (typeof value !== 'object' || value === null || random.fraction() < 0.2) return pick(junk);
  const entries = Object.entries(value);
  const at = below(entries.length + 1);
  if (at === entries.length) entries.push([pick(['extra', 'toJSON']), pick(junk)]);
  else if (random.fraction() < 0.2) entries.splice(at, 1);
  else entries[at]![1] = malform(entries[at]![1], random);
  return Array.isArray(value) ? entries.map(([, item]) => item) : Object.fromEntries(entries);
}
