/**
 * With real processes, a client survives the loss of the leader and each command applies exactly
 * once. The CLI then backs up the cluster and restores it as a new one.
 */
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterAll, expect, test } from 'vitest';
import { connect } from '../../src/client.ts';
import { counters } from '../machine/named-counters.ts';
import { freePorts } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { expectMode } from '../processes/windows.ts';

const names = ['a', 'b', 'c'];
const script = fileURLToPath(new URL('./counting-member.mjs', import.meta.url));
const cli = path.resolve(import.meta.dirname, '../../dist/cli/main.js');
const programs: Program[] = [];
const folder = mkdtempSync(path.join(tmpdir(), 'quorate-killed-'));

afterAll(async () => {
  await Promise.all(programs.map((each) => each.end('SIGKILL')));
  rmSync(folder, { recursive: true, force: true });
});

function quorate(...args: string[]): { readonly code: number | null; readonly text: string } {
  const run = spawnSync(process.execPath, [cli, ...args], { encoding: 'utf8', timeout: 60_000 });
  return { code: run.status, text: run.stdout + run.stderr };
}

function start(name: string, peers: string, dataDir: string): Program {
  const program = new Program(name, script, [name, peers, dataDir], ' serves now');
  programs.push(program);
  return program;
}

test('commands apply exactly once while leaders are killed, and a backup restores them all', async () => {
  const ports = await freePorts(3);
  const peers = names.map((name, i) => `${name}=127.0.0.1:${ports[i]}`).join(',');
  const trio = names.map((name) => start(name, peers, path.join(folder, name)));
  await Promise.all(trio.map((each) => each.ready()));
  const endpoints = ports.map((port) => `127.0.0.1:${port}`);
  const client = connect({ endpoints, machines: { counters }, requestTimeoutMs: 60_000 });
  let acknowledged = 0;
  let active = true;
  const work = Array.from({ length: 4 }, async (_, n) => {
    for (let own = 1; active; own++) {
      // Each key has a single writer, so every result reveals a lost or duplicated command.
      expect(await client.counters.commands.inc(`key ${n}`)).toBe(own);
      acknowledged++;
    }
  });
  const leads = ({ log }: Program): boolean =>
    log.lastIndexOf('leads now') > log.lastIndexOf('follows now');
  for (let kill = 0; kill < 2; kill++) {
    const before = acknowledged;
    await until('work', () => acknowledged > before + 50);
    await until('a leader', () => trio.some((each) => each.running && leads(each)));
    const leader = trio.find((each) => each.running && leads(each))!;
    await leader.end('SIGKILL');
    const then = acknowledged;
    await until('work to go on', () => acknowledged > then + 20);
    await leader.restart();
  }
  active = false;
  await Promise.all(work);
  const total = await Promise.all([0, 1, 2, 3].map((n) => client.counters.queries.get(`key ${n}`)));
  expect(total.reduce((sum, each) => sum + each)).toBe(acknowledged);

  const file = path.join(folder, 'f.backup');
  const backup = quorate('backup', '-member', endpoints[0]!, '-out', file, '-json');
  expect(backup).toMatchObject({ code: 0 });
  expectMode(file, 0o600);
  const locked = quorate('backup', '-data', path.join(folder, 'a'), '-out', `${file}2`);
  expect(locked).toMatchObject({ code: 1, text: expect.stringContaining('directory-locked') });
  await client.close();
  await Promise.all(trio.map((each) => each.end('SIGKILL')));

  const [port] = await freePorts(1);
  const own = `z=127.0.0.1:${port}`;
  const target = path.join(folder, 'z');
  const restored = quorate('restore', file, '-data', target, '-name', 'z', '-peer', own);
  expect(restored.text).toContain('group counters, at index');
  expect(restored.code).toBe(0);
  await start('z', own, target).ready();
  const endpoint = `127.0.0.1:${port}`;
  const after = connect({
    endpoints: [endpoint],
    machines: { counters },
    requestTimeoutMs: 60_000,
  });
  for (const n of [0, 1, 2, 3]) {
    expect(await after.counters.queries.get(`key ${n}`)).toBe(total[n]);
  }
  await after.close();
  const lines = quorate('export', '-member', endpoint, '-group', 'counters')
    .text.trim()
    .split('\n');
  expect(lines).toHaveLength(6);
  expect(JSON.parse(lines.at(-1)!)).toMatchObject({ end: true, entries: 4 });

  // A backup of the stopped member's directory has the same data, and can be restored too.
  const stopped = `${file}3`;
  expect(quorate('backup', '-data', path.join(folder, 'a'), '-out', stopped).code).toBe(0);
  const third = path.join(folder, 'third');
  expect(quorate('restore', stopped, '-data', third, '-name', 'z', '-peer', own).code).toBe(0);
});
