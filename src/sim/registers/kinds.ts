/**
 * The register variants that `quorate sim` picks by seed: in memory or on disk, with or without
 * deduplicating sessions, or in two versions if the plan upgrades members (`upgraded.ts`).
 */
import { SeededRandom } from '../../base/seeded-random.ts';
import { machine } from '../../machine/definition.ts';
import { map } from '../../machine/parts.ts';
import type { Group } from '../../member/groups/group.ts';
import type { Member } from '../../member/member.ts';
import type { OpenOptions } from '../run/cluster.ts';
import { applyTo, noRegister, type Register, type RegisterChange, Registers } from './registers.ts';
import type { RegisterService } from './service.ts';
import { openVersioned } from './upgraded.ts';

const encoder = new TextEncoder();

/** The variant of a run's group. */
export interface RegisterKind {
  readonly isOnDisk: boolean;
  readonly hasSessions: boolean;
  /** Whether there are two versions of the machine. */
  readonly isVersioned: boolean;
}

const groupName = 'registers';

/** The variant for a seed. Without a seed, the simplest one. */
export function kindOf(seed: number | undefined): RegisterKind {
  const isVersioned = false;
  if (seed === undefined) return { isOnDisk: false, hasSessions: false, isVersioned };
  const random = new SeededRandom(seed);
  // Skip the first derived generator, which the run's fault schedule uses.
  random.fork();
  const draws = random.fork();
  return { isOnDisk: draws.below(2) === 0, hasSessions: draws.below(2) === 0, isVersioned };
}

/** The same registers, in an on-disk store. */
const onDisk = machine({
  state: {
    registers: map<string, Register>({ on: 'disk' }),
    effects: map<string, number>({ on: 'disk' }),
  },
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

/** Opens the group on a member. */
export async function openRegisters(
  { isOnDisk, isVersioned }: RegisterKind,
  member: Member,
  { version, ...options }: OpenOptions,
): Promise<RegisterService> {
  if (isVersioned) return openVersioned(groupName, member, { version, ...options });
  if (!isOnDisk) return serviceOf(await member.group(groupName, new Registers(), options));
  const { commands, queries, machine: stored } = await member.group(groupName, onDisk, options);
  return {
    change: (change, proposeOptions) => commands.change(change, proposeOptions),
    read: (key) => queries.read(key),
    effects: () => stored.ask('effects', undefined) as (readonly [string, number])[],
  };
}

function serviceOf(group: Group<Registers>): RegisterService {
  return {
    change: async (change, proposeOptions) =>
      (await group.propose(encode(change), proposeOptions)) as Register,
    read: (key) => group.read((registers) => registers.read(key)),
    effects: () => group.machine.effects,
  };
}

function encode({ input, id }: RegisterChange): Uint8Array {
  return encoder.encode(JSON.stringify(id === undefined ? input : { ...input, id }));
}
