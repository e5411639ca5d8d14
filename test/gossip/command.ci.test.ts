/** `quorate gossip` as a process: joining, leaving on a signal, and exit codes. */
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { openGossip } from '../../src/gossip.ts';
import { silentLogger } from '../../src/ports/logger.ts';
import { freePort } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';
import { skipOnWindows } from '../processes/windows.ts';

const programPath = path.resolve(import.meta.dirname, '../../dist/cli/main.js');
const running: ChildProcess[] = [];

afterEach(() => {
  for (const child of running.splice(0)) child.kill('SIGKILL');
});

function run(...args: string[]): Promise<{ readonly code: number; readonly output: string }> {
  return new Promise((resolve) => {
    execFile(process.execPath, [programPath, ...args], (error, stdout, stderr) => {
      resolve({ code: error === null ? 0 : Number(error.code), output: stdout + stderr });
    });
  });
}

/** An agent in a process of its own. */
class Child {
  output = '';
  readonly #process: ChildProcess;
  readonly #ended: Promise<number | null>;

  constructor(...args: string[]) {
    this.#process = spawn(process.execPath, [programPath, 'gossip', ...args]);
    running.push(this.#process);
    this.#process.stdout?.on('data', (bytes: Buffer) => {
      this.output += bytes.toString();
    });
    this.#ended = new Promise((resolve) => this.#process.once('exit', resolve));
  }

  /** Simulates a closing terminal. The process has no real one. */
  hangUp(): void {
    this.#process.kill('SIGHUP');
  }

  /** Sends a signal, and waits for the exit code. */
  end(signal: NodeJS.Signals): Promise<number | null> {
    this.#process.kill(signal);
    return this.#ended;
  }
}

test('an agent joins, receives the events that it missed between a SIGTERM and its restart, and leaves on SIGINT', async (context) => {
  skipOnWindows(context, 'signals');
  const folder = await mkdtemp(path.join(tmpdir(), 'quorate-gossip-'));
  const seed = await openGossip({ name: 'seed', bind: '127.0.0.1:0', logger: silentLogger });
  try {
    const args = [
      '-node=child',
      `-bind=127.0.0.1:${await freePort()}`,
      '--rpc-addr',
      'none',
      '-tag=role=web',
      '-tag',
      'zone=a=b',
      // The local profile gives a join only one second.
      '-profile=lan',
      `-snapshot=${path.join(folder, 'child.snapshot')}`,
      '--replay',
    ];
    const child = new Child(...args, `-join=127.0.0.1:${seed.address.port}`);
    await until('the child', () => seed.members.get('child')?.status === 'alive');
    expect(seed.members.get('child')?.tags).toEqual(
      new Map([
        ['role', 'web'],
        ['zone', 'a=b'],
      ]),
    );
    child.hangUp();
    seed.event('heard');
    await until('the event', () => child.output.includes('event received: heard'));
    const firstLife = seed.members.get('child')!.incarnation;
    expect(await child.end('SIGTERM')).toBe(0);
    expect(seed.members.get('child')?.status).not.toBe('left');
    seed.event('missed');
    const again = new Child(...args);
    await until('the child again', () => seed.members.get('child')!.incarnation > firstLife);
    await until('what it missed', () => again.output.includes('event received: missed'));
    expect(again.output).not.toContain('event received: heard');
    expect(await again.end('SIGINT')).toBe(0);
    await until('left', () => seed.members.get('child')?.status === 'left');
  } finally {
    await seed.close();
    await rm(folder, { recursive: true, force: true });
  }
});

test('reports a port in use, an unreachable join address and invalid flags', async () => {
  const bind = `-bind=127.0.0.1:${await freePort()}`;
  const nobody = `-join=127.0.0.1:${await freePort()}`;
  const refused = await run('gossip', bind, '-rpc-addr=none', nobody);
  expect(refused).toMatchObject({ code: 1, output: expect.stringContaining('gossip-join-failed') });
  const wrong: [string[], string][] = [
    [['gossip', '-nmae=x'], 'unknown flag -nmae'],
    [['gossip', '-encrypt=short'], 'key must be'],
    [['gossip', '-tag=role'], 'is not KEY=VALUE'],
    [['gossip', '-profile=moon'], 'must be one of lan, wan, local'],
    [['gossip', 'fly'], 'unexpected argument "fly"'],
    [['fly'], 'Unknown command "fly"'],
    [['gossip', '-bind=10.0.0.1', '-strict-security'], 'insecure-listener'],
  ];
  const results = await Promise.all(wrong.map(([args]) => run(...args)));
  for (const [index, result] of results.entries()) {
    expect(result.output).toContain(wrong[index]![1]);
    expect(result.code).toBe(index === 6 ? 1 : 2);
  }
});

test('help lists the gossip flags, and keygen prints a 32-byte key', async () => {
  expect(await run('help', 'gossip')).toMatchObject({
    code: 0,
    output: expect.stringContaining('-join'),
  });
  const { output } = await run('gossip', 'keygen');
  expect(Buffer.from(output.trim(), 'base64')).toHaveLength(32);
});
