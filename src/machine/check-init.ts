/** Runtime validation of `machine()` arguments, for callers without a type checker. */

import { QuorateError } from '../base/errors.ts';
import { meantBy } from '../base/known-options.ts';
import { readOptions } from '../base/lenient-options.ts';
import { warnOnce } from '../base/warnings.ts';

type Table = Readonly<Record<string, unknown>>;

const required = ['state', 'commands'];
const tables = [...required, 'queries', 'inputs'];
const known = {
  state: true,
  commands: true,
  queries: true,
  inputs: true,
  version: true,
  from: true,
  migrate: true,
  prefill: [true, false],
  changed: true,
  changesKeptMax: true,
  strict: [true, false],
  retired: 'list',
};

/** @throws QuorateError `invalid-config`, which names what is missing or wrong */
export function checkInit(init: unknown): void {
  if (!isTable(init))
    throw invalid('state', 'a machine must be an object with `state` and `commands`');
  readOptions(init, known);
  for (const setting of tables) {
    const value = init[setting];
    if (!value && value !== null && !required.includes(setting)) continue;
    if (value === undefined) throw missing(setting, init);
    if (!isTable(value)) throw invalid(setting, `\`${setting}\` of a machine must be an object`);
  }
  for (const setting of ['commands', 'queries']) {
    for (const [name, run] of Object.entries((init[setting] ?? {}) as Table)) {
      // The types allow undefined handlers, so skip them.
      if (run === undefined || typeof run === 'function') continue;
      warnOnce(`${name} in \`${setting}\` is not a function, so calling it will fail`);
    }
  }
  const { migrate } = init;
  if (migrate !== undefined && migrate !== null && typeof migrate !== 'function') {
    const text = '`migrate` of a machine must be a function';
    // `migrate` is never called without a previous version (`from`), so a warning is enough then.
    if (init.from !== undefined) throw invalid('migrate', text);
    warnOnce(text);
  }
}

/** The error for a missing option. It lists unknown option names, since one may be a typo. */
function missing(setting: string, init: Table): QuorateError {
  const names = Object.keys(init).filter((name) => !Object.hasOwn(known, name));
  const typo = names.find((name) => meantBy(name, [setting]) !== undefined);
  if (typo !== undefined) {
    return invalid(typo, `unknown option \`${typo}\`: did you mean \`${setting}\`?`);
  }
  const unused = names.length === 0 ? '' : `; unknown options: \`${names.join('`, `')}\``;
  return invalid(setting, `a machine needs \`${setting}\`${unused}`);
}

function isTable(value: unknown): value is Table {
  return typeof value === 'object' && value !== null;
}

/** Creates an `invalid-config` error with the setting in its details. */
export function invalid(setting: string, message: string): QuorateError {
  return new QuorateError('invalid-config', message, { details: { setting } });
}
