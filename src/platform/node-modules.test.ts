/** The modules that a server loads contribute to its startup time. */
import { spawnSync } from 'node:child_process';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, test } from 'vitest';

test("importing the server does not load Node's fetch (undici), http2 or zlib modules", () => {
  const serve = pathToFileURL(path.resolve(import.meta.dirname, '../../dist/cli/serve.js'));
  const script = `await import('${serve}'); console.log(process.moduleLoadList.join('\\n'));`;
  const { stdout } = spawnSync(process.execPath, ['--input-type=module', '--eval', script], {
    encoding: 'utf8',
  });
  const loaded = stdout.split('\n');
  expect(loaded).toContain('NativeModule _http_server');
  expect(loaded.filter((name) => /undici| http2$| zlib$/.test(name))).toEqual([]);
});
