/** `npm start [-- NAME]`: sets up what is needed and starts one of the programs below. */
import { pathToFileURL } from 'node:url';
import { parseArgs } from 'node:util';
import { builtPath, programs } from './programs.mjs';
import { setUpOrExit } from './set-up.mjs';
import { runKvRest } from './start/kv-rest.mjs';
import { runServers } from './start/servers.mjs';
import { counters, raftKv } from './start/systems.mjs';
import { runTrio } from './start/trio.mjs';

/**
 * The programs by name.
 * @type {Map<string, { does: string, start: (folder?: string) => Promise<void> }>}
 */
const starts = new Map([
  [
    'demo',
    { does: 'a shop on three replicas, with its console (the default)', start: orReport(runShop) },
  ],
  ['server', { does: 'a three-member etcd v3-compatible cluster', start: orReport(runServers) }],
  [
    'kv-rest',
    { does: 'three members of a key-value database with an HTTP API', start: orReport(runKvRest) },
  ],
  [
    'one-value',
    {
      does: 'one member of a gossiped single-value database',
      start: () => import(pathToFileURL(builtPath(programs.oneValue)).href),
    },
  ],
  [
    'counters',
    {
      does: 'three members of a strongly consistent integer store',
      start: (folder) => runTrio(counters, folder),
    },
  ],
  [
    'raft-kv',
    {
      does: 'three members of a map that shows every step of Raft',
      start: (folder) => runTrio(raftKv, folder),
    },
  ],
  [
    'ha-worker',
    {
      does: 'one instance of an application with an embedded store',
      start: (folder) => {
        // The program parses `process.argv` itself, so replace this script's arguments.
        process.argv.splice(2, Infinity, ...(folder === undefined ? [] : ['--data-dir', folder]));
        return import(pathToFileURL(builtPath(programs.haWorker)).href);
      },
    },
  ],
  [
    'timeline',
    { does: 'traces leader election and log replication on three Raft nodes', start: playTimeline },
  ],
]);

const list = [...starts].map(([name, { does }]) => `  ${name.padEnd(10)} ${does}`).join('\n');
const { data, port, name, help } = argumentsOrExit();
const chosen = starts.get(name);
if (help || chosen === undefined) {
  const text = `npm start [-- --port N], or npm start -- NAME [--data DIR], where NAME is one of:\n${list}`;
  if (help) console.log(text);
  else console.error(`There is no program "${name}".\n${text}`);
  process.exitCode = help ? 0 : 1;
} else {
  await setUpOrExit();
  await chosen.start(data);
}

/**
 * Wraps `run` so that a failure prints only its message and sets the exit code.
 * @param {(options: { folder?: string }) => Promise<void>} run
 * @returns {(folder?: string) => Promise<void>}
 */
function orReport(run) {
  return async (folder) => {
    try {
      await run(folder === undefined ? {} : { folder });
    } catch (error) {
      console.error(error instanceof Error ? error.message : error);
      process.exitCode = 1;
    }
  };
}

async function runShop() {
  // Imported late: it needs packages that a fresh clone has only just installed.
  const { runDemo } = await import('./demo/run.mjs');
  await runDemo(port);
}

/** Traces an election, replication and a leader change on three Raft cores. */
async function playTimeline() {
  const timeline = await import(pathToFileURL(builtPath(programs.timeline)).href);
  timeline.playTimeline((/** @type {string} */ line) => console.log(line));
}

function argumentsOrExit() {
  const options = /** @type {const} */ ({
    data: { type: 'string' },
    port: { type: 'string' },
    help: { type: 'boolean' },
  });
  try {
    const { values, positionals } = parseArgs({ options, allowPositionals: true });
    const { data, port, help = false } = values;
    // The demo keeps no data, so `--data` alone means the server.
    const [name = data === undefined ? 'demo' : 'server'] = positionals;
    if ((name === 'demo' ? data : port) !== undefined)
      throw new Error('only the demo takes --port, and only the other programs take --data');
    return { data, port, help, name };
  } catch (error) {
    console.error(error instanceof Error ? error.message : error);
    return process.exit(1);
  }
}
