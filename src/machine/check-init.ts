/** Runtime validation of `machine()` arguments, for callers without a type checker. */

import { QuorateError } from '../base/errors.ts';
import { readOptions, wrongValue } from '../base/known-options.ts';
import { Part } from './parts.ts';

type Table = Readonly<Record<string, unknown>>;

const required = ['state', 'commands'];
const tables = [...required, 'queries', 'inputs'];
const known = {
  state: true,
  commands: true,
  queries: true,
  inputs: true,
  version: 'number',
  from: true,
  migrate: 'function',
  prefill: 'boolean',
  changed: 'list',
  changesKeptMax: 'number',
  retired: 'list',
};

/** @throws QuorateError `invalid-config`, which names what is missing or wrong */
export function readInit<Init>(given: Init): Init {
  if (!isTable(given))
    throw invalid('state', 'a machine must be an object with `state` and `commands`');
  const init = readOptions(given, known);
  for (const setting of tables) {
    const value = init[setting];
    if (!value && value !== null && !required.includes(setting)) continue;
    if (value === undefined) throw invalid(setting, `a machine needs \`${setting}\``);
    if (!isTable(value)) throw invalid(setting, `\`${setting}\` of a machine must be an object`);
  }
  // The types allow undefined handlers.
  for (const setting of ['commands', 'queries'])
    for (const [name, run] of Object.entries((init[setting] || {}) as Table))
      if (run !== undefined && typeof run !== 'function')
        throw wrongValue(`${setting}.${name}`, run, 'a function');
  return init;
}

/** An active version cannot be rolled back, so it must say which data it drops. */
export function checkKeptFields(
  before: Table,
  next: { readonly state: Table; readonly retired: readonly string[]; readonly migrate: unknown },
): void {
  const kindOf = (field: unknown): string => (field instanceof Part ? field.kind : 'plain value');
  for (const [name, field] of Object.entries(before)) {
    if (next.retired.includes(name)) continue;
    if (!Object.hasOwn(next.state, name)) {
      const text = `the new version omits the state field ${name}, which would delete its data: keep the field, or list it in \`retired\` and copy what you need in \`migrate\``;
      throw invalid('retired', text);
    }
    const [was, is] = [kindOf(field), kindOf(next.state[name])];
    if (was === is || next.migrate !== undefined) continue;
    const text = `the new version changes the state field ${name} from kind ${was} to ${is}, so it would start empty: copy its data in \`migrate\`, or list it in \`retired\``;
    throw invalid('retired', text);
  }
}

function isTable(value: unknown): value is Table {
  return typeof value === 'object' && value !== null;
}

/** Creates an `invalid-config` error with the setting in its details. */
export function invalid(setting: string, message: string): QuorateError {
  return new QuorateError('invalid-config', message, { details: { setting } });
}
