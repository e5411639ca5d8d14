/** The package declares `sideEffects: false`, but `quorate/store` sets up async context on import. */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { build } from 'rolldown';
import { expect, it, onTestFinished } from 'vitest';

// Without the async context, the suspended handler would keep its lock.
const app = `import { memoryStore } from 'quorate/store';
const store = memoryStore();
const queue = store.queue('q');
void queue.work((_, run) => store.lock('l', () => {
  console.log('locked');
  return run.waitFor('event');
}));
await queue.push(1);
await store.advance(1_000);
await store.another().lock('l', () => console.log('released'), { waitMs: 0 });
await store.close();`;

it('in a tree-shaken bundle, a queue handler still releases its lock while it is suspended', async () => {
  const cwd = mkdtempSync(join(tmpdir(), 'quorate-bundle-'));
  onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  mkdirSync(join(cwd, 'node_modules'));
  const root = resolve(import.meta.dirname, '../..');
  symlinkSync(root, join(cwd, 'node_modules', 'quorate'), 'junction');
  const [input, file] = [join(cwd, 'app.mjs'), join(cwd, 'bundle.mjs')];
  writeFileSync(input, app);
  await build({
    input,
    platform: 'node',
    external: ['lmdb', 'koffi'],
    output: { file, codeSplitting: false },
  });
  const { stdout } = await promisify(execFile)(process.execPath, [file], { cwd, timeout: 60_000 });
  expect(stdout).toBe('locked\nreleased\n');
}, 120_000);
