/**
 * A Stryker plugin that drops mutants outside the sample. Stryker selects by source range, which also
 * includes every mutant nested in a sampled one and would bias the score.
 */
import { relative } from 'node:path';

/**
 * @typedef {{ line: number, column: number }} Position
 * @typedef {{ id: string, fileName: string, replacement: string, location: { start: Position, end: Position } }} Mutant
 */

/** @param {Mutant} mutant */
export function nameOf({ fileName, location: { start, end }, replacement }) {
  const file = relative('.', fileName).replaceAll('\\', '/');
  return `${file}:${start.line}:${start.column}-${end.line}:${end.column} ${replacement}`;
}

/** @param {{ sample: string[] }} options */
function factory({ sample }) {
  const names = new Set(sample);
  const verdictOf = (/** @type {Mutant} */ mutant) =>
    names.has(nameOf(mutant))
      ? { status: 'passed' }
      : { status: 'compileError', reason: 'not in the sample' };
  return {
    async init() {},
    group: async (/** @type {Mutant[]} */ mutants) => [mutants.map(({ id }) => id)],
    check: async (/** @type {Mutant[]} */ mutants) =>
      Object.fromEntries(mutants.map((mutant) => [mutant.id, verdictOf(mutant)])),
  };
}
factory.inject = ['options'];

export const strykerPlugins = [{ kind: 'Checker', name: 'sample', factory }];
export const strykerValidationSchema = { properties: { sample: { type: 'array' } } };
