/** The store and its host both read their own data when each has its own installation of `lmdb`. */
import { execFileSync } from 'node:child_process';
import fs from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';

const root = path.resolve(import.meta.dirname, '../../..');

/** Installs as pnpm and Bun do. The other dependencies resolve from the repository. */
function hardLink(from: string, to: string): void {
  if (!fs.statSync(from).isDirectory()) return fs.linkSync(fs.realpathSync(from), to);
  fs.mkdirSync(to, { recursive: true });
  for (const name of fs.readdirSync(from)) hardLink(path.join(from, name), path.join(to, name));
}

const program = `
  import { createRequire } from 'node:module';
  const [built, host, order] = process.argv.slice(1);
  const { openStore } = await import(built);
  const report = (_, message) => /corrupt/.test(message) && console.log(message);
  const logger = { debug() {}, info() {}, warn: report, error: report, child: () => logger };
  const open = () => openStore({ name: 'a', dataDir: host + '/store', logger, timeoutMs: 60_000 });
  const openOwn = () => createRequire(host + '/')('lmdb').open({ path: host + '/own' });
  const values = [3, 9_000, 100_000].map((length) => 'x'.repeat(length));

  let own = order === 'before' ? openOwn() : undefined;
  let store = await open();
  for (const [at, value] of values.entries()) await store.put('key' + at, value);
  // Enough to move the keys from memory to the file.
  for (let at = 0; at < 10; at++) await store.put('filler' + at, 'x'.repeat(2_000_000));
  await store.close();
  own ??= openOwn();
  store = await open();
  for (const [at, value] of values.entries()) {
    await own.put(at, value);
    console.log(own.get(at) === value, (await store.get('key' + at)) === value);
  }
  await store.close();
  await own.close();`;

test.for(['before', 'after'])(
  'the store and the host both read their data when the host loads its own lmdb copy %s the store',
  (order) => {
    // A hard link cannot leave its volume.
    const modules = fs.realpathSync(path.join(root, 'node_modules'));
    const host = fs.mkdtempSync(path.join(modules, '.host-'));
    onTestFinished(() => fs.rmSync(host, { recursive: true, force: true }));
    for (const name of ['lmdb', '@lmdb'])
      hardLink(path.join(modules, name), path.join(host, 'node_modules', name));
    const built = pathToFileURL(path.join(root, 'dist/src/store.js')).href;
    const args = ['--input-type=module', '--eval', program, built, host, order];
    expect(execFileSync(process.execPath, args, { encoding: 'utf8' })).toBe(
      'true true\n'.repeat(3),
    );
  },
);
