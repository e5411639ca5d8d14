#!/usr/bin/env node
/**
 * The `quorate` executable: runs the requested command and maps errors to a message and exit code.
 */
import { QuorateError } from '../base/errors.ts';
import { nearest } from '../base/nearest.ts';
import { version } from '../base/version.ts';
import { useCodeCache, writeCodeCache } from './code-cache.ts';
import { commands } from './commands.ts';
import { loadDaemon } from './daemon.ts';

const helpWords = ['help', '-help', '--help', '-h'];
const longRunning: ReadonlySet<string> = new Set(['serve', 'gossip', 'lock', 'elect']);
const versionWords = ['version', '-version', '--version', '-v'];

async function main(args: readonly string[]): Promise<number> {
  const [name = 'help', ...rest] = args;
  if (versionWords.includes(name)) {
    console.log(version);
    return 0;
  }
  const load = Object.hasOwn(commands, name) ? commands[name] : undefined;
  if (load === undefined) {
    const wantsHelp = helpWords.includes(name);
    const topic = Object.hasOwn(commands, rest[0] ?? '') ? commands[rest[0]!] : undefined;
    const help = topic === undefined ? await overview() : (await topic()).usage;
    if (wantsHelp) console.log(help);
    else console.error(`Unknown command "${name}".${suggestion(name)}\n\n${help}`);
    return wantsHelp ? 0 : 2;
  }
  const command = await (longRunning.has(name) ? loadDaemon(load) : load());
  if (longRunning.has(name)) writeCodeCache();
  if (rest.some((word) => helpWords.slice(1).includes(word)) || rest[0] === 'help') {
    console.log(command.usage);
    return 0;
  }
  try {
    return await command.run(rest);
  } catch (error) {
    if (!(error instanceof QuorateError)) throw error;
    console.error(`${error.message} (${error.code})`);
    return error.code === 'invalid-config' ? 2 : 1;
  }
}

function suggestion(name: string): string {
  const word = nearest(name, Object.keys(commands));
  return word === undefined ? '' : ` Did you mean ${word}?`;
}

/**
 * Exits quietly on a closed pipe (as with `head`), and reports other errors, such as a full disk.
 * Long-running commands keep running, because printing is not their main job.
 */
function outputFailed(error: Error & { readonly code?: string }): void {
  if (longRunning.has(process.argv[2] ?? '')) return;
  if (error.code === 'EPIPE') process.exit(0);
  console.error(`Cannot write output: ${error.message}`);
  process.exit(1);
}

/** A one-line summary of each command. */
async function overview(): Promise<string> {
  const loaded = await Promise.all(Object.values(commands).map((load) => load()));
  const lines = loaded.flatMap(({ usage }) => usage.split('\n'));
  const summaries = lines.filter((line) => line.startsWith('quorate '));
  return `${summaries.join('\n')}\n\nRun quorate help COMMAND for details, or quorate version for the version.`;
}

process.stdout.on('error', outputFailed);
useCodeCache();
process.exitCode = await main(process.argv.slice(2));
