import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { act, ask, failure, outcome, untilReal } from '../../../test/ports/harness.ts';
import { isWindows } from '../../../test/processes/windows.ts';
import type { DirectoryLock } from '../../ports/disk.ts';
import { NodeDisk } from './node-disk.ts';

const world = { until: untilReal };
const holder = fileURLToPath(new URL('../../../test/ports/lock-holder.mjs', import.meta.url));

describe('the directory lock', () => {
  let root: string;
  let children: ChildProcess[];
  beforeEach(() => {
    root = fs.mkdtempSync(join(os.tmpdir(), 'quorate-lock-'));
    children = [];
  });
  afterEach(() => {
    for (const child of children) child.kill('SIGKILL');
    fs.rmSync(root, { recursive: true });
  });

  function start(...more: string[]): ChildProcess {
    const child = spawn(process.execPath, [holder, root, ...more], {
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    children.push(child);
    return child;
  }

  async function firstLine(child: ChildProcess): Promise<string> {
    const [line] = await once(child.stdout!, 'data');
    return String(line).trim();
  }

  test('excludes other processes even while its holder is stopped, and is released by kill -9', async () => {
    const child = start();
    expect(await firstLine(child)).toBe('locked');
    const disk = new NodeDisk(root);
    expect(await failure(world, (end) => disk.lock('', end))).toBe('directory-locked');
    if (!isWindows) child.kill('SIGSTOP');
    expect(await failure(world, (end) => disk.lock('', end))).toBe('directory-locked');
    child.kill('SIGKILL');
    await once(child, 'exit');
    const lock = await ask<DirectoryLock>(world, (answer) => disk.lock('', answer));
    expect(await firstLine(start())).toBe('directory-locked');
    await act(world, (done) => lock.release(done));
    expect(await firstLine(start())).toBe('locked');
  });

  test('has one holder at a time while processes contend for it and die holding it', async () => {
    const fighting = [start('15'), start('15'), start('15')];
    const disk = new NodeDisk(root);
    await Promise.all(
      fighting.map(async (child) => {
        const [, signal] = await once(child, 'exit');
        expect(signal).toBe('SIGKILL');
      }),
    );
    expect(fs.readFileSync(join(root, 'turns'), 'utf8').length).toBe(45);
    const answer = await outcome<DirectoryLock>(world, (end) => disk.lock('', end));
    expect(answer).toHaveProperty('release');
    // Sockets of dead processes are removed, leaving only that of this lock.
    const left = fs.readdirSync(root).filter((name) => name.startsWith('lock'));
    expect(left.length).toBe(1);
  });

  test("reports the directory's path when it is already locked, and after release leaves files that can be copied and locked", async () => {
    const disk = new NodeDisk(root);
    const lock = await ask<DirectoryLock>(world, (answer) => disk.lock('', answer));
    const refused = await outcome<DirectoryLock>(world, (end) => disk.lock('', end));
    expect(String(refused)).toContain(`the directory ${root} is locked by another process`);
    await act(world, (done) => lock.release(done));
    const copy = `${root}-copy`;
    onTestFinished(() => fs.rmSync(copy, { recursive: true, force: true }));
    fs.cpSync(root, copy, { recursive: true });
    for (const each of [disk, new NodeDisk(copy)]) {
      const again = await ask<DirectoryLock>(world, (answer) => each.lock('', answer));
      expect(await failure(world, (end) => each.lock('', end))).toBe('directory-locked');
      await act(world, (done) => again.release(done));
    }
  });

  test('works in a directory with a long path', async () => {
    const long = join(root, 'd'.repeat(150));
    fs.mkdirSync(long);
    const disk = new NodeDisk(long);
    const lock = await ask<DirectoryLock>(world, (answer) => disk.lock('', answer));
    expect(await failure(world, (end) => disk.lock('', end))).toBe('directory-locked');
    await act(world, (done) => lock.release(done));
  });
});
