/**
 * `npm run generate`: generates TypeScript from the `.proto` files in src/etcd/proto, the tables
 * in docs/reference/errors.md from the source, and llms.txt from the manual. The output is committed, so users
 * and `npm test` do not need the generator. Tests check that it is current.
 */
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { errorReference } from './error-reference.mjs';
import { llmsText } from './llms-txt.mjs';
import { builtPath } from './programs.mjs';
import { root } from './set-up/root.mjs';
import { setUpOrExit } from './set-up.mjs';

const folder = join(root, 'src', 'etcd', 'proto');

/**
 * Replaces the contents of `target` with the generated code.
 * @param {string} target
 */
export function generate(target) {
  const bin = join(root, 'node_modules', '.bin');
  const options = ['target=ts', 'import_extension=ts', 'erasable_syntax=true'];
  const plugin = { local: join(bin, 'protoc-gen-es'), out: target, opt: options };
  const template = JSON.stringify({ version: 'v2', clean: true, plugins: [plugin] });
  const run = spawnSync(join(bin, 'buf'), ['generate', '--template', template], {
    cwd: folder,
    encoding: 'utf8',
  });
  if (run.status !== 0) throw new Error(`buf generate: ${run.stderr || run.error}`);
}

/** Regenerates the error tables in docs/reference/errors.md. */
async function writeErrorPage() {
  await setUpOrExit();
  const remedies = pathToFileURL(builtPath('src/cli/error-remedies.ts'));
  const reference = errorReference((await import(remedies.href)).documentedErrors);
  const page = join(root, 'docs', 'reference', 'errors.md');
  const text = readFileSync(page, 'utf8');
  writeFileSync(
    page,
    text.replace(/^## Using the store$.*/ms, () => reference),
  );
}

if (process.argv[1] === import.meta.filename) {
  generate(join(folder, 'gen'));
  await writeErrorPage();
  writeFileSync(join(root, 'llms.txt'), llmsText());
}
