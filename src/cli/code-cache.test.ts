/**
 * The compile cache is in Node's default location, and is used only if no other user can write it.
 */
import { spawnSync } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import module from 'node:module';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { skipOnWindows } from '../../test/processes/windows.ts';

const program = path.resolve(import.meta.dirname, '../../dist/cli/main.js');
const scratch = mkdtempSync(path.join(tmpdir(), 'quorate-code-cache-'));
afterAll(() => rmSync(scratch, { recursive: true, force: true }));

/** Runs a command with its own temporary directory, and returns the files that it cached there. */
function keptBy(temporary: string): string[] {
  const { NODE_COMPILE_CACHE: _, NODE_DISABLE_COMPILE_CACHE: __, ...env } = process.env;
  const { status, stderr } = spawnSync(process.execPath, [program, 'explain', 'no-leader'], {
    env: { ...env, TMPDIR: temporary, TMP: temporary, TEMP: temporary },
    encoding: 'utf8',
  });
  expect([status, stderr]).toEqual([0, '']);
  const folder = path.join(temporary, 'node-compile-cache');
  return existsSync(folder) ? readdirSync(folder, { recursive: true, encoding: 'utf8' }) : [];
}

test('caches compiled code if Node supports it', () => {
  const temporary = path.join(scratch, 'own');
  mkdirSync(temporary);
  expect(keptBy(temporary).length > 1).toBe('enableCompileCache' in module);
});

test('does not use a folder that other users can write to', (context) => {
  skipOnWindows(context, 'permission bits');
  const folder = path.join(scratch, 'shared', 'node-compile-cache');
  mkdirSync(folder, { recursive: true });
  chmodSync(folder, 0o777);
  expect(keptBy(path.dirname(folder))).toEqual([]);
});

test('commands still work without a cache folder', () => {
  expect(keptBy(path.join(program, 'no-folder'))).toEqual([]);
});
