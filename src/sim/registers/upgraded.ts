/**
 * Two versions of the registers, to test rolling upgrades. Version 2 behaves like version 1 until
 * the log activates it, and rejects its new `put` command until then. It counts all changes,
 * starting from the sum at migration, which exposes a member that migrated at a different entry.
 */
import { machine } from '../../machine/definition.ts';
import { cell, map } from '../../machine/parts.ts';
import type { TypedGroup } from '../../member/groups/typed-group.ts';
import type { Member } from '../../member/member.ts';
import type { OpenOptions } from '../run/cluster.ts';
import { applyTo, noRegister, type Register, type RegisterChange } from './registers.ts';
import type { RegisterService } from './service.ts';

const sharedState = { registers: map<string, Register>(), effects: map<string, number>() };

/** The machine that a process runs before it is upgraded. */
export const registersOne = machine({
  state: sharedState,
  commands: {
    change({ registers, effects }, { input, id }: RegisterChange): Register {
      const after = applyTo(registers.get(input.key) ?? noRegister, input);
      registers.set(input.key, after);
      if (id !== undefined) effects.set(id, (effects.get(id) ?? 0) + 1);
      return after;
    },
  },
  queries: {
    read: ({ registers }, key: string) => registers.get(key) ?? noRegister,
    effects: ({ effects }) => [...effects],
  },
});

/** The machine that a process runs after it is upgraded. */
export const registersTwo = machine({
  version: 2,
  from: registersOne,
  state: { ...sharedState, changes: cell(0) },
  migrate({ registers }, { changes }) {
    for (const { version } of registers.values()) changes.value += version;
  },
  commands: {
    change({ registers, effects, changes }, { input, id }: RegisterChange): Register {
      const before = registers.get(input.key) ?? noRegister;
      const after = applyTo(before, input);
      registers.set(input.key, after);
      if (id !== undefined) effects.set(id, (effects.get(id) ?? 0) + 1);
      changes.value += after.version - before.version;
      return after;
    },
    put({ registers, effects, changes }, { key, value, id }: Put): Register {
      const after = applyTo(registers.get(key) ?? noRegister, { type: 'write', key, value });
      registers.set(key, after);
      if (id !== undefined) effects.set(id, (effects.get(id) ?? 0) + 1);
      changes.value++;
      return after;
    },
  },
  queries: {
    read: ({ registers }, key: string) => registers.get(key) ?? noRegister,
    effects: ({ effects }) => [...effects],
    apart({ registers, changes }): string | undefined {
      const total = [...registers.values()].reduce((sum, { version }) => sum + version, 0);
      return total === changes.value ? undefined : `${total} changes, ${changes.value} counted`;
    },
  },
});

interface Put {
  readonly key: string;
  readonly value: number;
  readonly id?: string | undefined;
}

/** Opens the group on a member that runs one of the versions. */
export async function openVersioned(
  name: string,
  member: Member,
  { version, timeoutMs }: OpenOptions,
): Promise<RegisterService> {
  if (version === 1) {
    const {
      commands,
      queries,
      machine: local,
    } = await member.group(name, registersOne, { timeoutMs });
    return {
      change: (change, options) => commands.change(change, options),
      read: (key) => queries.read(key),
      effects: () => local.ask('effects', undefined) as (readonly [string, number])[],
      versions: () => ({ own: 1, active: local.activeVersion }),
    };
  }
  return serviceOfTwo(await member.group(name, registersTwo, { timeoutMs }));
}

function serviceOfTwo(group: TypedGroup<typeof registersTwo>): RegisterService {
  const { commands, queries, machine: local } = group;
  return {
    change(change, options) {
      const { input, id } = change;
      // Until version 2 is active, `put` is rejected without effect. It must not be the group's
      // first command, which would activate version 2 at once, even if some members cannot run it.
      const isPut = input.type === 'write' && input.value % 2 === 0 && local.activeVersion > 0;
      if (!isPut) return commands.change(change, options);
      return commands.put({ key: input.key, value: input.value, id }, options);
    },
    read: (key) => queries.read(key),
    effects: () => local.ask('effects', undefined) as (readonly [string, number])[],
    check: () =>
      local.activeVersion === 2 ? (local.ask('apart', undefined) as string | undefined) : undefined,
    versions: () => ({ own: 2, active: local.activeVersion }),
  };
}
