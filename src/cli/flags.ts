/**
 * Parses Go-style flags, as Serf and etcd do: one or two dashes, a value after `=` or as the next
 * argument, and repeatable flags.
 */
import type { QuorateError } from '../base/errors.ts';
import { flagWords } from '../base/go-flags.ts';
import { invalid } from '../base/invalid.ts';
import { nearest } from '../base/nearest.ts';

/** The flag types. `switch` takes no value, and `list` may be repeated. */
export type FlagKind = 'text' | 'number' | 'switch' | 'list';

/** The flags of a command, by name without dashes. */
export type FlagKinds = Readonly<Record<string, FlagKind>>;

interface KindValues {
  readonly text: string | undefined;
  readonly number: number | undefined;
  readonly switch: boolean;
  readonly list: readonly string[];
}

/** The parsed command line. */
export interface ParsedFlags<K extends FlagKinds> {
  readonly flags: { readonly [Name in keyof K]: KindValues[K[Name]] };
  /** The positional arguments. */
  readonly positionals: readonly string[];
}

/**
 * Parses flags, up to `--`. Throws `invalid-config` for an unknown or repeated flag, a missing
 * value, or an invalid number.
 */
export function parseFlags<K extends FlagKinds>(args: readonly string[], kinds: K): ParsedFlags<K> {
  const texts = new Map<string, string[]>();
  const positionals: string[] = [];
  for (const word of flagWords(args, (name) => kinds[name] === 'switch')) {
    if ('positional' in word) {
      positionals.push(word.positional);
      continue;
    }
    const { name, value } = word;
    const kind = Object.hasOwn(kinds, name) ? kinds[name] : undefined;
    if (kind === undefined) throw unknown(name, Object.keys(kinds));
    if (value === undefined) throw invalid(`-${name} needs a value`);
    const given = texts.get(name) ?? [];
    if (given.length > 0 && kind !== 'list') throw invalid(`-${name} was specified more than once`);
    texts.set(name, [...given, value]);
  }
  const flags = Object.fromEntries(
    Object.entries(kinds).map(([name, kind]) => [
      name,
      readValue(name, kind, texts.get(name) ?? []),
    ]),
  );
  return { flags: flags as ParsedFlags<K>['flags'], positionals };
}

function readValue(name: string, kind: FlagKind, given: readonly string[]): KindValues[FlagKind] {
  const [text] = given;
  switch (kind) {
    case 'list':
      return given;
    case 'text':
      return text;
    case 'switch':
      if (text !== undefined && text !== 'true' && text !== 'false') {
        throw invalid(`-${name} must be true or false`);
      }
      return text === 'true';
    case 'number': {
      if (text === undefined) return undefined;
      const number = Number(text);
      if (text.trim() === '' || !Number.isFinite(number)) throw invalid(`-${name} needs a number`);
      return number;
    }
  }
}

function unknown(name: string, known: readonly string[]): QuorateError {
  const word = nearest(name, known);
  return invalid(`unknown flag -${name}${word === undefined ? '' : `: did you mean -${word}?`}`);
}
