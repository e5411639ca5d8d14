/** The shell command that a user would type to run this program. */
import { basename, relative } from 'node:path';

/** What of a process says how it was begun. */
export interface OwnProcess {
  readonly argv: readonly string[];
  readonly execArgv: readonly string[];
  readonly env: Readonly<Record<string, string | undefined>>;
  readonly cwd: string;
}

/** An own script of the project's, a tool that npx runs, or a file that Node runs. */
export function ownCommand(own: OwnProcess = { ...facts(process) }): string {
  const { env, argv, execArgv, cwd } = own;
  const event = env.npm_lifecycle_event ?? '';
  if (env.npm_command === 'test' || env.npm_command === 'start') return `npm ${env.npm_command}`;
  if (env.npm_command?.startsWith('run') === true) return `npm run ${quoted(event)}`;
  // A worker's own arguments are vitest's business.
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

function facts({ argv, execArgv, env }: NodeJS.Process): OwnProcess {
  return { argv, execArgv, env, cwd: process.cwd() };
}

/** A word for a shell. */
function quoted(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
