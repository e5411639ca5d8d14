/**
 * Deletes all keys of a machine in one revision. That includes its recent commits, so no write that was
 * prepared before the deletion can apply after it.
 */
import { checkOptions } from '../../base/known-options.ts';
import { latin1 } from '../../base/latin1.ts';
import { deleteRange } from '../../primitives/keys.ts';
import type { Core } from '../runtime/core.ts';
import { fenceOf, type WriteOptions, writeOptionNames } from '../runtime/options.ts';
import { prefixOf, rangeOf } from './layout.ts';
import { requireMachines } from './support.ts';

export async function deleteMachine(
  core: Core,
  name: string,
  options: WriteOptions,
): Promise<void> {
  checkOptions(options, writeOptionNames, true);
  const prefix = prefixOf(name);
  const args = {
    key: prefix,
    end: latin1(rangeOf(prefix).rangeEnd),
    holding: fenceOf(options.holding),
  };
  await requireMachines(core, options);
  await core.executor.run(deleteRange, args, options);
}
