/**
 * Published etcd configurations: compose files, pods and systemd units, each with its supporting
 * files. This module extracts the command-line arguments and environment from them.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';

type Environment = Readonly<Record<string, string>>;

export interface Published {
  readonly name: string;
  /** The expected error text; undefined if the server starts. */
  readonly refusal: string | undefined;
  /** Whether the data directory already contains the member. */
  readonly isThere: boolean;
  readonly args: readonly string[];
  readonly env: Environment;
  readonly files: ReadonlyMap<string, string>;
}

const folder = join(import.meta.dirname, 'published');

/** All samples, by name. */
export function published(): Published[] {
  return readdirSync(folder).map((name) => {
    const [text = '', ...rest] = readFileSync(join(folder, name), 'utf8').split(/^#file /m);
    const files = new Map(
      rest.map((each) => [each.slice(0, each.indexOf('\n')), each.slice(each.indexOf('\n') + 1)]),
    );
    const refusal = /^# refused: (.*)$/m.exec(text)?.[1];
    const { command, env } = name.endsWith('.service') ? unitOf(text, files) : containerOf(text);
    const isThere = /^# starts again$/m.test(text);
    return { name, refusal, isThere, args: argumentsOf(command, env), env, files };
  });
}

interface Start {
  readonly command: readonly string[];
  readonly env: Environment;
}

interface Container {
  readonly name?: string;
  readonly entrypoint?: string | readonly string[];
  readonly command?: string | readonly string[];
  readonly args?: readonly string[];
  readonly environment?: readonly string[] | Environment;
  readonly env?: readonly { readonly name: string; readonly value: string }[];
}

/** Extracts the `etcd…` service of a compose file, or the container of a pod or pod template. */
function containerOf(text: string): Start {
  const { services, spec } = parse(text);
  const pod = spec?.template?.spec ?? spec;
  const container: Container = pod?.containers[0] ?? services[Object.keys(services).at(-1)!];
  const { entrypoint = [], command = [], args = [], environment = {}, env = [] } = container;
  const words = (given: string | readonly string[]): readonly string[] =>
    typeof given === 'string' ? wordsOf(given, {}) : given;
  const pairs = Array.isArray(environment) ? pairsOf(environment) : Object.entries(environment);
  return {
    command: [...words(entrypoint), ...words(command), ...args],
    env: Object.fromEntries([...pairs, ...env.map(({ name, value }) => [name, value])]),
  };
}

function unitOf(text: string, files: ReadonlyMap<string, string>): Start {
  const lines = text
    .replace(/\\\n\s*/g, '')
    .replaceAll('%p', 'etcd')
    .replaceAll('%H', 'host');
  const valuesOf = (name: string): string[] =>
    [...lines.matchAll(new RegExp(`^${name}=(.*)$`, 'gm'))].map(([, value]) => value!);
  const fromFiles = valuesOf('EnvironmentFile').flatMap((path) =>
    (files.get(path.replace(/^-/, '')) ?? '').split('\n').filter((line) => /^\w+=/.test(line)),
  );
  const quoted = [...valuesOf('Environment'), ...fromFiles];
  const env = Object.fromEntries(pairsOf(quoted.map((line) => wordsOf(line, {}).join(' '))));
  return { command: wordsOf(valuesOf('ExecStart')[0]!, env), env };
}

function pairsOf(lines: readonly string[]): [string, string][] {
  return lines.map((line) => [line.slice(0, line.indexOf('=')), line.slice(line.indexOf('=') + 1)]);
}

/** etcd's arguments, without the program name or a wrapping shell. */
function argumentsOf(command: readonly string[], env: Environment): readonly string[] {
  const isShell = /\/(ba)?sh$/.test(command[0] ?? '');
  const words = isShell ? wordsOf(command[2]!, env) : command;
  const at = words.findIndex((word) => /(^|\/)etcd$/.test(word));
  return words.slice(at + 1);
}

/** Expands variables and splits a line as a shell does. A lone empty variable yields no word. */
function wordsOf(line: string, env: Environment): string[] {
  const expanded = line
    .replace(/\\\n/g, ' ')
    .replace(/\$\{?(\w+)\}?/g, (all, name: string) => env[name] ?? all);
  const words = expanded.match(/(?:\\.|"(?:\\.|[^"\\])*"|'[^']*'|[^\s"'\\])+/g) ?? [];
  return words.map((word) =>
    word.replace(
      /\\(.)|"((?:\\.|[^"\\])*)"|'([^']*)'/g,
      (_all, one = '', two = '', three = '') => one + two.replace(/\\(.)/g, '$1') + three,
    ),
  );
}
