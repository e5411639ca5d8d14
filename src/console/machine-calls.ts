/** Console calls that show the state and recent changes of typed state machines. */

import { QuorateError } from '../base/errors.ts';
import { pair } from '../base/page-tree.ts';
import type { Changes } from '../machine/change-history.ts';
import type { StateCell } from '../machine/collections.ts';
import { jsonText } from '../machine/json-text.ts';
import { compareKeys, type Key } from '../machine/key.ts';
import { TypedMachine } from '../machine/typed-machine.ts';
import { decodeValue } from '../machine/value-reader.ts';
import { encodeValue } from '../machine/value-writer.ts';
import type { Member } from '../member/member.ts';
import type { Fields } from './fields.ts';
import { jsonPreview, keysOfText } from './json-preview.ts';
import {
  itemsMax,
  type MachineCommand,
  type MachineEntry,
  type MachinePart,
  type MachineState,
} from './protocol.ts';

/** The maximum number of commands shown per machine, and of changes per command. */
const [commandsMax, changesMax] = [20, 10];

/** The typed machines that are open on this member, by group name. */
export function machinesOf({ engine }: Member): ReadonlyMap<string, TypedMachine> {
  const machines = new Map<string, TypedMachine>();
  for (const { id, name } of engine.system.state.groups) {
    const machine = engine.replica(id)?.machine;
    if (machine instanceof TypedMachine && !engine.isInstalling(id)) machines.set(name, machine);
  }
  return machines;
}

export const machineCalls: Readonly<Record<string, (fields: Fields, member: Member) => unknown>> = {
  machines: (_fields, member) => Array.from(machinesOf(member), machineState),

  'machine-part': (fields, member): MachinePart => {
    const state = machinesOf(member).get(fields.text('group'))?.state;
    const name = fields.text('part');
    if (state === undefined || !Object.hasOwn(state.definition.state, name)) {
      throw new QuorateError('invalid-input', `the state machine has no field "${name}"`);
    }
    const field = state.part(name);
    if (field === undefined) return { entries: [{ value: jsonText(state.forQueries[name]) }] };
    const { part, table, collection } = field;
    if (part.kind === 'cell') {
      return { entries: [{ value: jsonText((collection as StateCell<unknown>).value) }] };
    }
    if (fields.has('key')) {
      const entries = keysOfText(fields.text('key')).flatMap((wanted) => {
        const [[key, value] = []] = table.scan(pair, { from: wanted });
        if (key === undefined || compareKeys(key, wanted) !== 0) return [];
        return { key: jsonText(key), value: jsonText(value) };
      });
      return { entries };
    }
    const from = fields.has('from') ? (decodeValue(fields.bytes('from')) as Key) : undefined;
    const entries: MachineEntry[] = [];
    for (const [key, value] of table.scan(pair, { from })) {
      if (entries.length === itemsMax) return { entries, next: encodeValue(key).toBase64() };
      entries.push({
        ...(part.kind === 'list' ? {} : { key: jsonPreview(key) }),
        ...(part.kind === 'set' ? {} : { value: jsonPreview(value) }),
      });
    }
    return { entries };
  },
};

function machineState([group, machine]: readonly [string, TypedMachine]): MachineState {
  const { state } = machine;
  const parts = Object.keys(state.definition.state).map((name): MachineState['parts'][number] => {
    const field = state.part(name);
    if (field === undefined) return { name, kind: 'plain', size: 1 };
    const { kind } = field.part;
    return { name, kind, size: kind === 'cell' ? 1 : field.table.size };
  });
  const commands = machine.history.latest(commandsMax).map(commandOf);
  return { group, version: machine.activeVersion, parts, commands };
}

function commandOf({ index, timeMs, command, changes }: Changes): MachineCommand {
  const described = changes.slice(0, changesMax).map(({ part, key, value, removed }) => ({
    part,
    removed,
    ...(key === undefined ? {} : { key: jsonPreview(key) }),
    // Set entries have no value.
    ...(removed || value === undefined ? {} : { value: jsonPreview(value) }),
  }));
  return {
    index,
    timeMs,
    command,
    changes: described,
    omittedChanges: changes.length - described.length,
  };
}
