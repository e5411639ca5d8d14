/** Parses a command's arguments. An invalid argument means that the script is broken. */
import type { Argument, Command } from './script.ts';

/** A command has invalid arguments. This is a bug in the script, not in the code under test. */
export class CommandError extends Error {
  override readonly name = 'CommandError';
}

/** Parses a non-negative integer. */
export function wholeNumber(text: string): number {
  const value = Number(text);
  if (!/^\d+$/.test(text) || !Number.isSafeInteger(value)) {
    throw new CommandError(`not a whole number: ${text}`);
  }
  return value;
}

export function truth(text: string): boolean {
  if (text === 'true') return true;
  if (text === 'false') return false;
  throw new CommandError(`neither true nor false: ${text}`);
}

/** All arguments without a value, as numbers. */
export function plainNumbers(command: Command): number[] {
  return command.arguments.filter(isPlain).map((argument) => wholeNumber(argument.key));
}

/** The argument at `position` among all arguments, which must not be of the form `key=value`. */
export function plainAt(command: Command, position: number): string {
  const argument = command.arguments[position];
  if (argument === undefined || !isPlain(argument)) {
    throw new CommandError(`${command.name} needs a plain argument at position ${position + 1}`);
  }
  return argument.key;
}

/** The member id in the command's first argument. */
export function firstMember(command: Command): number {
  return wholeNumber(plainAt(command, 0));
}

/** The one value of `key`, or undefined where it is not given. */
export function optionOf(command: Command, key: string): string | undefined {
  const argument = command.arguments.find((candidate) => candidate.key === key);
  if (argument === undefined) return undefined;
  return singleValue(argument);
}

export function singleValue(argument: Argument): string {
  if (argument.values.length !== 1) {
    throw new CommandError(`${argument.key} takes one value, was given ${argument.values.length}`);
  }
  return argument.values[0]!;
}

/** Rejects unknown keys, so that a typo does not go unnoticed. */
export function allowKeys(command: Command, ...known: readonly string[]): void {
  for (const argument of command.arguments) {
    if (!isPlain(argument) && !known.includes(argument.key)) {
      throw new CommandError(`${command.name} does not know ${argument.key}=`);
    }
  }
}

function isPlain(argument: Argument): boolean {
  return argument.values.length === 0;
}
