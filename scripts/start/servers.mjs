/** Starts, monitors and stops three local `quorate serve` members. */
import { mkdirSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { builtPath, programs } from '../programs.mjs';
import { root } from '../set-up/root.mjs';
import { LocalMember } from './local-member.mjs';
import { choosePorts } from './ports.mjs';
import { shell } from './shell.mjs';

const pollEveryMs = 250;

/**
 * Runs until Ctrl-C. Data persists across runs in the same folder.
 * @param {{ folder?: string }} options
 */
export async function runServers({ folder = join(root, '.cache', 'server') }) {
  const data = resolve(folder);
  mkdirSync(data, { recursive: true, mode: 0o700 });
  const ports = await choosePorts(data, 'server');
  const say = (/** @type {string} */ line) => console.log(line);
  const cluster = ports.map(({ raft }, i) => `m${i + 1}=http://127.0.0.1:${raft}`).join();
  const members = ports.map(({ raft, api }, i) => {
    const [name, peer, client] = [
      `m${i + 1}`,
      `http://127.0.0.1:${raft}`,
      `http://127.0.0.1:${api}`,
    ];
    const args = [
      ...[builtPath(programs.quorate), 'serve', '--name', name, '--data-dir', join(data, name)],
      ...['--listen-client-urls', client, '--advertise-client-urls', client],
      ...['--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer],
      ...['--initial-cluster', cluster, '--initial-cluster-token', 'npm-start', '--ui', 'write'],
    ];
    return new LocalMember({
      name: `member ${i + 1}`,
      args,
      logPath: join(data, `${i + 1}.log`),
      say,
      readyText: 'ready to serve client requests',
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
  for (const member of members) member.start();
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
    const statuses = await Promise.all(urls.map(statusOf));
    if (!ready && statuses.every((response) => response !== undefined)) {
      ready = true;
      printUsage({ members, urls, data, say });
    }
    const leader = statuses.findIndex((response) => response?.leads);
    const name = members[leader]?.name ?? '';
    if (ready && name !== '' && name !== lastLeader) {
      lastLeader = name;
      say(`${name} is the leader`);
    }
    await pause(pollEveryMs, undefined, { signal: stopped }).catch(() => {});
  }
}

/**
 * Whether a member is the leader, or undefined if it does not respond or knows no leader.
 * @param {string} url
 * @returns {Promise<{ leads: boolean } | undefined>}
 */
async function statusOf(url) {
  try {
    const signal = AbortSignal.timeout(1000);
    const response = await fetch(`${url}/v3/maintenance/status`, { method: 'POST', signal });
    const { leader, header } = JSON.parse(await response.text());
    return leader === undefined ? undefined : { leads: leader === header.member_id };
  } catch {
    return undefined;
  }
}

/**
 * @param {{ members: LocalMember[], urls: string[], data: string,
 *   say: (line: string) => void }} cluster
 */
function printUsage({ members, urls, data, say }) {
  const endpoints = urls.map((url) => url.replace('http://', '')).join();
  say(`\nA three-member etcd v3-compatible cluster is ready. Data directory: ${data}`);
  for (const [i, { name, pid }] of members.entries())
    say(`  ${name}  ${urls[i]}  (process ${pid})`);
  say(`
Web console: ${urls[0]}/ui/
With etcdctl:
  ${shell.setVariable('ETCDCTL_API', '3')}
  ${shell.setVariable('ETCDCTL_ENDPOINTS', endpoints)}
  etcdctl put hello world
  etcdctl get hello
  etcdctl member list -w table
With curl, keys and values in base64:
  ${shell.send(`${urls[0]}/v3/kv/put`, '{"key":"aGVsbG8=","value":"d29ybGQ="}')}
  ${shell.send(`${urls[1]}/v3/kv/range`, '{"key":"aGVsbG8="}')}
  ${shell.get(`${urls[2]}/readyz?verbose`)}
Kill a member; the others keep serving, and it is restarted:
  ${shell.kill(members[0]?.pid)}
Ctrl-C stops all members. Data is kept for the next start.

To see queues, durable steps and failover in an application: npm run demo
`);
}
