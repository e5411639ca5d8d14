/**
 * Replays the commands before a failure on a fresh machine, showing each result and state. If the
 * user's check failed, it names the first command that violates it.
 */
import type { CommandContext, Machine } from '../../engine/group/machine.ts';
import { cut, cutAroundChange, shownBytes } from './shown.ts';

/** A command and its result on the first replica that applied it. */
export interface AppliedCommand {
  readonly command: Uint8Array;
  readonly context: CommandContext;
  readonly answer: string;
}

/** How to replay and format a machine's commands. */
export interface MachineDescriber {
  /** Creates a fresh machine. Undefined if the machine cannot run without a member. */
  readonly fresh?: (() => Machine) | undefined;
  /** Formats a command as a call. Returns undefined for internal commands. */
  readonly command?: (bytes: Uint8Array) => string | undefined;
  readonly state?: (machine: Machine) => string;
  /** The user's check. It fails by throwing, or by returning false or a description. */
  readonly check?: ((machine: Machine) => unknown) | undefined;
}

/** How many commands are shown. */
const reportedMax = 8;
const stateCharactersMax = 400;

/** Formats the last commands before a failure. `breaking` comes from {@link firstBreaking}. */
export function lastCommands(
  applied: readonly AppliedCommand[],
  describer: MachineDescriber,
  breaking: number | undefined,
): string[] {
  const until = breaking === undefined ? applied.length : breaking + 1;
  const machine = describer.fresh?.();
  const lines: string[] = [];
  const reported = reportedPositions(applied.slice(0, until), describer);
  for (const [at, each] of applied.slice(0, until).entries()) {
    const isReported = reported.has(at);
    const state = (): string | undefined =>
      isReported ? machine && describer.state?.(machine) : undefined;
    const before = state();
    machine?.apply(each.command, each.context);
    if (!isReported) continue;
    const command = describer.command?.(each.command) ?? shownBytes(each.command);
    lines.push(`#${each.context.index}  ${cut(command)}  answers ${cut(each.answer)}`);
    const after = state();
    if (after === undefined || before === undefined) continue;
    lines.push(`      ${cutAroundChange(after, before, stateCharactersMax)}`);
  }
  if (breaking !== undefined) lines.push('      After this command the check fails.');
  return lines;
}

/** The positions of the last client commands. */
function reportedPositions(
  applied: readonly AppliedCommand[],
  describer: MachineDescriber,
): Set<number> {
  const positions: number[] = [];
  for (let at = applied.length - 1; at >= 0 && positions.length < reportedMax; at--) {
    const isFromClient =
      describer.command === undefined || describer.command(applied[at]!.command) !== undefined;
    if (isFromClient) positions.push(at);
  }
  return new Set(positions);
}

/**
 * The position of the first command after which the user's check never passes again. Undefined if
 * it never passed, or still passes at the end.
 */
export function firstBreaking(
  applied: readonly AppliedCommand[],
  { fresh, check }: MachineDescriber,
): number | undefined {
  if (fresh === undefined || check === undefined) return undefined;
  const machine = fresh();
  let lastGood = passes(() => check(machine)) ? -1 : undefined;
  for (const [at, { command, context }] of applied.entries()) {
    machine.apply(command, context);
    if (passes(() => check(machine))) lastGood = at;
  }
  if (lastGood === undefined || lastGood === applied.length - 1) return undefined;
  return lastGood + 1;
}

function passes(check: () => unknown): boolean {
  try {
    const result = check();
    return result !== false && typeof result !== 'string';
  } catch {
    return false;
  }
}
