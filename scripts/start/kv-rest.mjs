/** Starts, monitors and stops three local members of systems/kv-rest. */
import { existsSync, mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { builtPath, programs } from '../programs.mjs';
import { root } from '../set-up/root.mjs';
import { LocalMember } from './local-member.mjs';
import { choosePorts } from './ports.mjs';
import { shell } from './shell.mjs';

const pollEveryMs = 250;
/** How long the other members wait for the first one to bootstrap the cluster. */
const bootstrapWaitMs = 5000;

/**
 * Runs until Ctrl-C. Data persists across runs in the same folder.
 * @param {{ folder?: string }} options
 */
export async function runKvRest({ folder = join(root, '.cache', 'kv-rest') }) {
  const data = resolve(folder);
  mkdirSync(data, { recursive: true, mode: 0o700 });
  const ports = await choosePorts(data, 'kv-rest');
  const say = (/** @type {string} */ line) => console.log(line);
  const first = `127.0.0.1:${ports[0]?.raft}`;
  const members = ports.map(({ raft, api }, i) => {
    const flags = ['-raft', `127.0.0.1:${raft}`, '-api', `127.0.0.1:${api}`, '-join', first];
    const args = [builtPath(programs.kvRest), ...flags, '-state_dir', join(data, `${i + 1}`)];
    return new LocalMember({
      name: `member ${i + 1}`,
      args,
      logPath: join(data, `${i + 1}.log`),
      say,
    });
  });
  const urls = ports.map(({ api }) => `http://127.0.0.1:${api}`);

  const stopped = new AbortController();
  for (const signal of /** @type {const} */ (['SIGINT', 'SIGTERM', 'SIGHUP'])) {
    process.on(signal, () => {
      if (stopped.signal.aborted) return;
      say('Stopping…');
      stopped.abort();
    });
  }
  const [initialMember, ...others] = members;
  initialMember?.start();
  // An existing cluster needs a quorum to start. A new one needs its initial member first.
  const waitMs = existsSync(join(data, '2')) ? 0 : bootstrapWaitMs;
  const untilMs = performance.now() + waitMs;
  while (!initialMember?.serves && performance.now() < untilMs && !stopped.signal.aborted)
    await pause(50);
  for (const member of stopped.signal.aborted ? [] : others) member.start();
  await watch({ members, urls, data, say, stopped: stopped.signal });
  await Promise.all(members.map((member) => member.stop()));
  say('All members stopped.');
}

/**
 * Prints a message when all members are ready, and on every leader change.
 * @param {{ members: LocalMember[], urls: string[], data: string, stopped: AbortSignal,
 *   say: (line: string) => void }} cluster
 */
async function watch({ members, urls, data, stopped, say }) {
  let ready = false;
  let lastLeader = '';
  while (!stopped.aborted && members.some(({ removed }) => !removed)) {
    const nodes = (await Promise.all(urls.map(nodesOf))).find((response) => response !== undefined);
    const voters = nodes?.filter(({ Role }) => Role === 'voter').length ?? 0;
    if (!ready && voters >= members.length && members.every(({ serves }) => serves)) {
      ready = true;
      printUsage({ members, urls, data, say });
    }
    const leader = nodes?.find(({ Leader }) => Leader)?.ID ?? '';
    if (ready && leader !== '' && leader !== lastLeader) {
      lastLeader = leader;
      say(`member ${leader} is the leader`);
    }
    await pause(pollEveryMs, undefined, { signal: stopped }).catch(() => {});
  }
}

/**
 * The member list according to one member, or undefined if it does not respond.
 * @param {string} url
 * @returns {Promise<{ ID: string, Role: string, Leader: boolean }[] | undefined>}
 */
async function nodesOf(url) {
  try {
    const response = await fetch(`${url}/mgmt/nodes`, { signal: AbortSignal.timeout(1000) });
    return JSON.parse(await response.text());
  } catch {
    return undefined;
  }
}

/**
 * @param {{ members: LocalMember[], urls: string[], data: string,
 *   say: (line: string) => void }} cluster
 */
function printUsage({ members, urls, data, say }) {
  say(`\nThree members of kv-rest are ready. Data directory: ${data}`);
  for (const [i, { name, pid }] of members.entries())
    say(`  ${name}  ${urls[i]}  (process ${pid})`);
  say(`
Write to any member, then read from each:
  ${shell.send(`${urls[0]}/`, '{"Key":"hello","Value":"medium"}', 'PUT')}`);
  for (const url of urls) say(`  ${shell.get(`${url}/hello`)}`);
  say(`List the members and the leader:
  ${shell.get(`${urls[0]}/mgmt/nodes`)}
Kill a member; the others keep serving, and it is restarted:
  ${shell.kill(members[0]?.pid)}
Ctrl-C stops all members. Data is kept for the next start. More: systems/kv-rest/README.md
`);
}
