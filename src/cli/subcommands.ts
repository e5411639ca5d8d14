/** Picks a subcommand, checks its arguments, and prints its result as text or JSON. */
import { QuorateError } from '../base/errors.ts';

export interface Output {
  readonly json: unknown;
  readonly text: string;
}

export interface Subcommand {
  /** The names of the positional arguments, as in the usage text. */
  readonly operands: readonly string[];
  /** The flags that only some subcommands take. */
  readonly flags?: readonly string[];
  /** Returns nothing if it has printed by itself. */
  run(...operands: string[]): Promise<Output | undefined>;
}

interface Arguments {
  readonly flags: Readonly<Record<string, unknown>>;
  readonly positionals: readonly string[];
}

/** The default subcommand is `list`. @returns the exit code */
export async function runSubcommand(
  command: string,
  { flags, positionals: [name = 'list', ...operands] }: Arguments,
  subcommands: Readonly<Record<string, Subcommand>>,
): Promise<number> {
  if (!Object.hasOwn(subcommands, name)) {
    throw usageError(
      `unknown subcommand "${name}": use one of ${Object.keys(subcommands).join(', ')}`,
    );
  }
  const chosen = subcommands[name]!;
  // An ignored flag is dangerous: `discard --all failed --limit 5` would discard everything.
  const stray = Object.values(subcommands)
    .flatMap((each) => each.flags ?? [])
    .find((flag) => (flags[flag] ?? false) !== false && !chosen.flags?.includes(flag));
  if (stray !== undefined) throw usageError(`quorate ${command} ${name} does not take --${stray}`);
  if (operands.length !== chosen.operands.length) {
    throw usageError(`usage: quorate ${[command, name, ...chosen.operands].join(' ')} [flags]`);
  }
  const output = await chosen.run(...operands);
  if (output !== undefined) console.log(flags.json ? JSON.stringify(output.json) : output.text);
  return 0;
}

export function usageError(message: string): QuorateError {
  return new QuorateError('invalid-config', message);
}
