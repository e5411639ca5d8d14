/** The shell command that a user would type to run this program. */
import { basename, relative } from 'node:path';

/** The process properties that show how it was started. */
export interface OwnProcess {
  readonly argv: readonly string[];
  readonly execArgv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
}

/** Recognizes npm scripts, tools run by npx, and files run by Node. */
export function ownCommand(own: OwnProcess = { ...fields(process) }): string {
  const { env, argv, execArgv, cwd } = own;
  const event = env.npm_lifecycle_event ?? '';
  if (env.npm_command === 'test' || env.npm_command === 'start') return `npm ${env.npm_command}`;
  if (env.npm_command?.startsWith('run') === true) return `npm run ${quoted(event)}`;
  // A vitest worker's arguments are internal to vitest.
  if (env.VITEST !== undefined) return 'npx vitest run';
  const [, script = '', ...rest] = argv;
  const path = relative(cwd, script);
  const args = [path.startsWith('..') ? script : path, ...rest];
  const tool = env.npm_lifecycle_script?.replaceAll(/^['"]|['"]$/g, '');
  if (env.npm_command === 'exec' && tool !== undefined && basename(tool) !== 'node') {
    return ['npx', tool, ...args].map(quoted).join(' ');
  }
  return ['node', ...execArgv, ...args].map(quoted).join(' ');
}

function fields({ argv, execArgv, env }: NodeJS.Process): OwnProcess {
  return { argv, execArgv, env, cwd: process.cwd() };
}

/** Quotes a word for a shell. */
function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
