/** Files are published under Windows' rules for syncing and renaming. */
import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { useWindowsProfile } from '../../../test/ports/windows-profile.ts';
import { syncFile } from './durable-files.ts';
import { makeDirectoryAtomically, writeFileAtomically } from './snapshot-file.ts';

const denied = Object.assign(new Error('denied'), { code: 'EPERM' });
let root: string;

beforeEach(() => {
  root = fs.mkdtempSync(join(tmpdir(), 'quorate-durable-'));
  useWindowsProfile();
  const { open } = fs.promises;
  vi.spyOn(fs.promises, 'open').mockImplementation(async (path, flags, mode) => {
    const handle = await open(path, flags, mode);
    if (flags === 'r') handle.sync = () => Promise.reject(denied);
    return handle;
  });
  vi.spyOn(fs.promises, 'rename').mockRejectedValueOnce(denied);
});
afterEach(() => {
  vi.restoreAllMocks();
  fs.rmSync(root, { recursive: true });
});

test('an atomic file write leaves only the target file', async () => {
  await writeFileAtomically(join(root, 'file'), (write) => write(Uint8Array.of(1)));
  await syncFile(join(root, 'file'));
  expect(fs.readdirSync(root)).toEqual(['file']);
});

test('atomic creation of a directory leaves only the target directory', async () => {
  await makeDirectoryAtomically(join(root, 'data'), async () => {});
  expect(fs.readdirSync(root)).toEqual(['data']);
});

test('no other module renames or calls fsync directly', () => {
  const platform = fileURLToPath(new URL('..', import.meta.url));
  const direct = /\bfs\.(promises\.)?(rename|fsync)/;
  const found = fs
    .readdirSync(platform, { recursive: true, encoding: 'utf8' })
    .filter((name) => /(?<!\.test)\.ts$/.test(name))
    .filter((name) => direct.test(fs.readFileSync(join(platform, name), 'utf8')));
  expect(found).toEqual([join('files', 'durable-files.ts')]);
});
