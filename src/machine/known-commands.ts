/**
 * Checks that a definition supports the commands in the log.
 *
 * Only a program that has a command can log it. An unknown name therefore means that a different
 * machine wrote the log. Skipping the entry would lose its effect permanently, so the member stops
 * instead.
 *
 * Release 0.1 logged client commands without validating their names, and rejected unknown ones on
 * apply. Entries logged before release 0.2 was activated are still treated that
 * way. Release 0.1 also skipped commands that had been removed from the definition, so clusters
 * that it created skip them until that activation.
 */
import { hasBehaviour } from '../base/behaviours.ts';
import { QuorateError } from '../base/errors.ts';
import { noFeatures } from '../base/features.ts';
import type { CommandContext } from '../engine/group/machine.ts';
import { unknown } from './call-wire.ts';
import { type CommandHead, decodeHead } from './command-wire.ts';
import type { DefinedCommand, DefinitionFacts } from './shape.ts';

/**
 * Returns the error for a logged command that cannot run in the active version, if any. The result
 * is the same on every replica.
 * @param command the active version's command of that name
 * @throws QuorateError `wrong-machine` if the log belongs to another machine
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
    // An earlier machine version may have had this command, and an upgrade was activated between
    // the proposal and its apply.
    if (version < active) return unknown('command', name);
    if (
      !hasBehaviour(context.features ?? noFeatures, 'commands-known') &&
      (skips(name) || context.hasSession === true)
    ) {
      return unknown('command', name);
    }
    const message =
      `log entry ${context.index} uses the command ${name}, which version ${active} of this ` +
      'machine does not define: restore the command, and add, rename or remove one only with a ' +
      'new `version`';
    throw new QuorateError('wrong-machine', message, { details: { command: name, active } });
  }
  const message = `the command ${name} of version ${version} is not that of ${active}`;
  return new QuorateError('machine-too-old', message);
}

/** Returns an error if the command must not be logged. */
export type CommandCheck = (head: CommandHead) => QuorateError | undefined;

/** Returns an error if a version that would run the command lacks it, so it must not be logged. */
export function foreignCommand(
  { chain }: DefinitionFacts,
  command: Uint8Array,
  check?: CommandCheck,
): QuorateError | undefined {
  const head = headOf(command);
  if (head === undefined) return undefined;
  const { name, needs, version } = head;
  const lacksIt = (each: DefinitionFacts): boolean =>
    needs <= each.version && each.version <= version && !each.commands.has(name);
  return chain.some(lacksIt) ? unknown('command', name) : check?.(head);
}

/** Malformed entries are rejected later, on apply. */
function headOf(command: Uint8Array): CommandHead | undefined {
  try {
    return decodeHead(command);
  } catch {
    return undefined;
  }
}
