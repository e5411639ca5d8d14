/** Splits a command line as Go's `flag` package does, and so Serf and etcd. */

export type FlagWord =
  /** `value` is undefined if the command line ends before it. */
  { readonly name: string; readonly value: string | undefined } | { readonly positional: string };

/** A flag has one or two dashes, and its value after `=` or, unless it is a switch, in the next word. */
export function* flagWords(
  args: readonly string[],
  isSwitch: (name: string) => boolean,
): Generator<FlagWord> {
  const rest = args.values();
  for (const word of rest) {
    const [, name, joined] = /^--?([a-zA-Z][\w-]*)(?:=(.*))?$/s.exec(word) ?? [];
    if (word === '--') yield* rest.map((positional) => ({ positional }));
    else if (name === undefined) yield { positional: word };
    else yield { name, value: joined ?? (isSwitch(name) ? 'true' : rest.next().value) };
  }
}
