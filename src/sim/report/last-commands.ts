/**
 * Replays the commands before a failure on a fresh machine, showing each result and state. If the
 * user's check failed, it names the first command that violates it.
 */
import type { CommandContext, Machine } from '../../engine/group/machine.ts';
import { cut, cutAroundChange, shownBytes } from './shown.ts';

/** What the first replica that applied an entry did. */
export interface AppliedCommand {
  readonly command: Uint8Array;
  readonly context: CommandContext;
  readonly answer: string;
}

/** How to replay and format a machine's commands. */
export interface MachineDescriber {
  /** Undefined where a machine cannot be made without a member. */
  readonly fresh?: (() => Machine) | undefined;
  /** Formats a command as a call. Returns undefined for internal commands. */
  readonly command?: (bytes: Uint8Array) => string | undefined;
  readonly state?: (machine: Machine) => string;
  /** The user's check. It fails by throwing, or by returning false or a description. */
  readonly check?: ((machine: Machine) => unknown) | undefined;
}

/** How many commands are shown. */
const toldMax = 8;
const stateCharactersMax = 400;

/** Formats the last commands before a failure. `breaking` comes from {@link firstBreaking}. */
export function lastCommands(
  applied: readonly AppliedCommand[],
  words: MachineDescriber,
  breaking: number | undefined,
): string[] {
  const until = breaking === undefined ? applied.length : breaking + 1;
  const machine = words.fresh?.();
  const lines: string[] = [];
  const told = toldOnes(applied.slice(0, until), words);
  for (const [at, each] of applied.slice(0, until).entries()) {
    const isTold = told.has(at);
    const state = (): string | undefined =>
      isTold ? machine && words.state?.(machine) : undefined;
    const before = state();
    machine?.apply(each.command, each.context);
    if (!isTold) continue;
    const command = words.command?.(each.command) ?? shownBytes(each.command);
    lines.push(`#${each.context.index}  ${cut(command)}  answers ${cut(each.answer)}`);
    const after = state();
    if (after === undefined || before === undefined) continue;
    lines.push(`      ${cutAroundChange(after, before, stateCharactersMax)}`);
  }
  if (breaking !== undefined) lines.push('      After this command the check fails.');
  return lines;
}

/** The positions of the last client commands. */
function toldOnes(applied: readonly AppliedCommand[], words: MachineDescriber): Set<number> {
  const places: number[] = [];
  for (let at = applied.length - 1; at >= 0 && places.length < toldMax; at--) {
    const ofCaller =
      words.command === undefined || words.command(applied[at]!.command) !== undefined;
    if (ofCaller) places.push(at);
  }
  return new Set(places);
}

/** The position of the command from which the user's check keeps failing, if it ever passed. */
export function firstBreaking(
  applied: readonly AppliedCommand[],
  { fresh, check }: MachineDescriber,
): number | undefined {
  if (fresh === undefined || check === undefined) return undefined;
  const machine = fresh();
  let lastGood = holds(() => check(machine)) ? -1 : undefined;
  for (const [at, { command, context }] of applied.entries()) {
    machine.apply(command, context);
    if (holds(() => check(machine))) lastGood = at;
  }
  if (lastGood === undefined || lastGood === applied.length - 1) return undefined;
  return lastGood + 1;
}

function holds(check: () => unknown): boolean {
  try {
    const said = check();
    return said !== false && typeof said !== 'string';
  } catch {
    return false;
  }
}
