/**
 * Merges the command line, environment and configuration file by etcd's rules. Setting an option
 * both as a flag and in the environment is an error, and a configuration file disables both.
 */

import { flagWords } from '../../base/go-flags.ts';
import { invalid } from '../../base/invalid.ts';
import { fileTexts } from './file-texts.ts';
import { type FlagName, flagNamed, flagTable } from './flag-table.ts';

/** Raw values by flag, and warnings for the operator. */
export interface GivenFlags {
  readonly texts: ReadonlyMap<FlagName, string>;
  readonly warnings: readonly string[];
}

/** The sources of settings. */
export interface FlagSources {
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly readFile: (path: string) => Promise<string>;
}

const prefixes = ['ETCD_', 'QUORATE_'];

/** Variables of other etcd tools, which the server ignores. */
const foreignVariables = new Set([
  'ETCD_UNSUPPORTED_ARCH',
  'ETCD_VERIFY',
  'ETCD_VERSION',
  'ETCD_RELEASE',
]);

/** Collects flag values from all sources. Throws `invalid-config`. */
export async function givenFlags({ args, env, readFile }: FlagSources): Promise<GivenFlags> {
  const warnings: string[] = [];
  const fromArgs = argumentTexts(args);
  const fromEnv = environmentTexts(env, warnings);
  const path = fromArgs.get('config-file') ?? fromEnv.get('config-file')?.text;
  if (path !== undefined && path !== '') {
    if (fromArgs.size + fromEnv.size > 1) {
      warnings.push(
        'using a configuration file: other flags and environment variables are ignored',
      );
    }
    return { texts: await fileTexts(await readFile(path), path, warnings), warnings };
  }
  const texts = new Map(fromArgs);
  for (const [name, { text, variable }] of fromEnv) {
    if (fromArgs.has(name)) {
      throw invalid(
        `conflicting environment variable "${variable}" is shadowed by corresponding command-line ` +
          'flag (either unset environment variable or disable flag)',
      );
    }
    texts.set(name, text);
  }
  return { texts, warnings };
}

function argumentTexts(args: readonly string[]): Map<FlagName, string> {
  const texts = new Map<FlagName, string>();
  const writtenAs = new Map<FlagName, string>();
  const isSwitch = (given: string): boolean => {
    const name = flagNamed(given);
    return name !== undefined && flagTable[name].kind === 'switch';
  };
  for (const word of flagWords(args, isSwitch)) {
    if ('positional' in word) throw invalid(notFlag(word.positional));
    const { name: given, value: text } = word;
    const name = flagNamed(given);
    if (name === undefined) throw invalid(`flag provided but not defined: -${given}`);
    const before = writtenAs.get(name);
    if (before !== undefined && before !== given) {
      throw invalid(
        `cannot set --experimental-${name} and --${name} at the same time, please use --${name} only`,
      );
    }
    writtenAs.set(name, given);
    if (text === undefined) throw invalid(`flag needs an argument: -${name}`);
    // As with Go's flags, the last value wins.
    texts.set(name, text);
  }
  return texts;
}

function notFlag(word: string): string {
  const why = /^[\u2010-\u2015\u2212]/.test(word)
    ? ': it starts with a typographic dash instead of a hyphen'
    : '';
  return `"${word}" is not a valid flag${why}`;
}

function environmentTexts(
  env: FlagSources['env'],
  warnings: string[],
): Map<FlagName, { text: string; variable: string }> {
  const texts = new Map<FlagName, { text: string; variable: string }>();
  for (const [variable, value = ''] of Object.entries(env)) {
    const prefix = prefixes.find((each) => variable.startsWith(each));
    // Environment files may have CRLF line endings.
    const text = value.replace(/\r$/, '');
    if (prefix === undefined || text === '') continue;
    const name = flagNamed(variable.slice(prefix.length).toLowerCase().replaceAll('_', '-'));
    if (name === undefined) {
      if (!foreignVariables.has(variable)) {
        warnings.push(`unrecognized environment variable ${variable}`);
      }
      continue;
    }
    const before = texts.get(name);
    if (before !== undefined && before.text !== text) {
      throw invalid(`${before.variable} and ${variable} contradict each other`);
    }
    texts.set(name, { text, variable });
  }
  return texts;
}
