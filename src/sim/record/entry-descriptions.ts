/** Short descriptions of the client commands in a log. Internal entries have none. */
import { unwrap } from '../../engine/group/envelope.ts';
import type { Entry } from '../../raft/entry.ts';
import type { MachineDescriber } from '../report/last-commands.ts';
import { cut, shownBytes } from '../report/shown.ts';

/** The maximum length of a command's description. */
const entryCharactersMax = 60;

export class EntryDescriptions {
  readonly #describer: MachineDescriber;

  constructor(describer: MachineDescriber) {
    this.#describer = describer;
  }

  of({ type, data }: Entry): string {
    if (type !== 'normal' || data.length === 0) return '';
    const { kind, body } = unwrap(data);
    if (kind !== 'command') return '';
    const { command = shownBytes } = this.#describer;
    return cut(command(body) ?? '', entryCharactersMax);
  }
}
