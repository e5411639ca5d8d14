/**
 * lmdb-js has reports of a corrupt free list under heavy writes beside long readers (HarperFast/harper#685
 * and #689). Two replicas write at full rate, with compaction and open snapshots, and are killed at
 * random. Each start verifies the whole file, with its free list. Run it for 20 minutes before a release.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { patienceMs } from '../processes/waiting.ts';
import { soakDurationMs } from './duration.ts';

const commandsPerRound = 300_000;

class Replica {
  kills = 0;
  /** LMDB prints some faults of its free list, and then goes on. */
  stderr = '';
  readonly #directory = mkdtempSync(join(tmpdir(), 'quorate-heavy-writes-'));
  readonly #commits: string;
  #child!: ChildProcess;
  /** Rejects if the process ends without having been killed. */
  #exit!: Promise<unknown>;

  constructor(commits: 'thread' | 'pool') {
    this.#commits = commits;
  }

  async start(): Promise<void> {
    const script = new URL('./heavy-writes-replica.mjs', import.meta.url);
    this.#child = fork(script, [this.#directory, this.#commits], { execArgv: [], silent: true });
    this.#child.stderr!.on('data', (text) => {
      this.stderr += text;
    });
    this.#exit = once(this.#child, 'exit').then(([code, signal]) => {
      if (signal !== 'SIGKILL')
        throw new Error(`a replica ended with ${signal ?? code}: ${this.stderr}`);
    });
    await this.#reply();
  }

  /** @param killAfterMs when to kill and restart it, unless it has arrived by then */
  async applyUpTo(index: number, killAfterMs?: number): Promise<unknown> {
    this.#child.send(index);
    if (killAfterMs === undefined) return this.#reply();
    await Promise.race([this.#reply(), sleep(killAfterMs)]);
    await this.kill();
    await this.start();
    return this.applyUpTo(index);
  }

  async kill(): Promise<void> {
    this.kills++;
    this.#child.kill('SIGKILL');
    await this.#exit;
  }

  async close(): Promise<void> {
    await this.kill().finally(() => rmSync(this.#directory, { recursive: true }));
  }

  #reply(): Promise<unknown> {
    return Promise.race([once(this.#child, 'message').then(([reply]) => reply), this.#exit]);
  }
}

test('heavy writes beside long readers and kills end with equal hashes and no LMDB error', {
  timeout: soakDurationMs + 20 * patienceMs,
}, async () => {
  const replicas = [new Replica('thread'), new Replica('pool')];
  for (const replica of replicas) {
    await replica.start();
    onTestFinished(() => replica.close());
  }
  let index = 0;
  for (const endMs = performance.now() + soakDurationMs; performance.now() < endMs;) {
    index += commandsPerRound;
    const killAfterMs = () => (Math.random() < 0.25 ? Math.random() * 4_000 : undefined);
    const states = await Promise.all(replicas.map((each) => each.applyUpTo(index, killAfterMs())));
    expect(states[0]).toEqual(states[1]);
    expect(states[0]).toHaveProperty('hash');
    expect(replicas.map(({ stderr }) => stderr)).toEqual(['', '']);
  }
  for (const replica of replicas) {
    await replica.kill();
    await replica.start();
  }
  const kills = replicas.map((each) => each.kills).join(' and ');
  process.stderr.write(`${index} commands, ${kills} kills\n`);
});
