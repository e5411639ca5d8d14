/** The errors of a replica whose state is not the agreed one. */
import { QuorateError } from '../../base/errors.ts';
import type { GroupId } from '../ids.ts';

export interface Divergence {
  readonly group: GroupId;
  readonly name: string;
  readonly index: number;
}

const advice = 'To change a machine, raise its `version`, and pass the unchanged one as `from`';
const loneAdvice =
  'If that code is lost or is not deterministic, also start once with `repair: true`, which accepts the replayed state';

/** The replica's hash differs from those of the running members. */
export function divergedError({ group, name, index }: Divergence): QuorateError {
  const text =
    `the state of group ${name} on this member diverged from the others at index ` +
    `${index}: members run different code for the same version of its machine, or the ` +
    `machine is not deterministic. ${advice}`;
  return new QuorateError('replica-diverged', text, { details: { group, index } });
}

/** A field's hash differs from the logged one. Only a lone member can accept that. */
export function replayError(
  { group, name, index }: Divergence,
  { field, isAlone }: { readonly field: string; readonly isAlone: boolean },
): QuorateError {
  const text =
    `this code replays the log of group ${name} to another state than the agreed ` +
    `one: the field ${field} differs at index ${index}. A command or an initial value was ` +
    `changed, or the machine is not deterministic. ${advice}${isAlone ? `. ${loneAdvice}` : ''}`;
  return new QuorateError('replica-diverged', text, { details: { group, index, field } });
}
