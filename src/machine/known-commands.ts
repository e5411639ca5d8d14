/**
 * Checks that a definition supports the commands in the log.
 *
 * Only a program that has a command can log it. An unknown name therefore means that a different
 * machine wrote the log. Skipping the entry would lose its effect permanently, so the member stops
 * instead.
 *
 * The first release did not validate the names of client commands, and rejected unknown ones on
 * apply. That still applies to entries before the feature `commands-known` is activated. It also
 * skipped commands that a program had dropped, so clusters that it created skip them up to the same
 * entry.
 */
import { QuorateError } from '../base/errors.ts';
import { inForce } from '../base/features.ts';
import type { CommandContext } from '../engine/group/machine.ts';
import { unknown } from './call-wire.ts';
import { type CommandHead, decodeHead } from './command-wire.ts';
import type { DefinedCommand, DefinitionFacts } from './shape.ts';

/**
 * Why a command of the log cannot run in the active version, if so: the same on every replica.
 * @param command what that version has under the name
 * @throws QuorateError `wrong-machine` where the log is that of another machine
 */
export function versionRefusal(
  { name, version, needs }: CommandHead,
  command: DefinedCommand | undefined,
  { active, context }: { readonly active: number; readonly context: CommandContext },
  skips: (name: string) => boolean,
): QuorateError | undefined {
  if (command !== undefined && needs <= active && command.since <= version) return undefined;
  if (needs > active) {
    const message = `the command ${name} waits for version ${needs} to become active`;
    return new QuorateError('version-not-active', message);
  }
  if (command === undefined) {
    // An earlier version may have had it, and been replaced while the command was on its way.
    if (version < active) return unknown('command', name);
    if (!inForce(context, 'commands-known') && (skips(name) || context.hasSession === true)) {
      return unknown('command', name);
    }
    const message =
      `log entry ${context.index} uses the command ${name}, which version ${active} of this ` +
      'machine does not define: restore the command, and rename or remove it only in a new ' +
      'version';
    throw new QuorateError('wrong-machine', message, { details: { command: name, active } });
  }
  const message = `the command ${name} of version ${version} is not that of ${active}`;
  return new QuorateError('machine-too-old', message);
}

/** Why a command must not come into the log: a version that would run it does not have it. */
export function foreignCommand(
  { chain }: DefinitionFacts,
  command: Uint8Array,
): QuorateError | undefined {
  const head = headOf(command);
  if (head === undefined) return undefined;
  const { name, needs, version } = head;
  const lacksIt = (each: DefinitionFacts): boolean =>
    needs <= each.version && each.version <= version && !each.commands.has(name);
  return chain.some(lacksIt) ? unknown('command', name) : undefined;
}

/** Bytes that are no entry of a typed machine are refused where they are applied. */
function headOf(command: Uint8Array): CommandHead | undefined {
  try {
    return decodeHead(command);
  } catch {
    return undefined;
  }
}
