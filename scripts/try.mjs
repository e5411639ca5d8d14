/**
 * `npm run try -- FILE.ts`: sets up the checkout, type-checks a file that imports `quorate`, and
 * runs it in the caller's working directory.
 */
import { spawnSync } from 'node:child_process';
import { copyFileSync, existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join, resolve } from 'node:path';
import { root } from './set-up/root.mjs';
import { setUpOrExit } from './set-up.mjs';

const [argument, ...rest] = process.argv.slice(2);
const folder = process.env.INIT_CWD ?? process.cwd();
const file = argument === undefined ? '' : resolve(folder, argument);
if (!/\.m?ts$/.test(file) || !existsSync(file)) {
  console.error('npm run try -- FILE.ts runs a file like the examples of the README.');
  if (argument !== undefined) console.error(`${argument} is not there, or is no TypeScript.`);
  process.exit(1);
}
await setUpOrExit();

// Copy the file into the package, where `quorate` resolves to this clone. Only this one file is
// copied.
const tempDir = mkdtempSync(join(root, 'dist', 'try-'));
process.on('exit', () => rmSync(tempDir, { recursive: true, force: true }));
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => {});

const name = basename(file);
copyFileSync(file, join(tempDir, name));
const config = {
  extends: join(root, 'tsconfig.json'),
  compilerOptions: {
    noEmit: false,
    outDir: tempDir,
    rootDir: tempDir,
    noUnusedLocals: false,
    noUnusedParameters: false,
  },
  include: [name],
  exclude: [],
};
writeFileSync(join(tempDir, 'tsconfig.json'), JSON.stringify(config));
const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
const compiled = spawnSync(process.execPath, [tsc, '-p', tempDir], { cwd: root, stdio: 'inherit' });
if (compiled.status !== 0) process.exit(1);
const run = spawnSync(process.execPath, [join(tempDir, name.replace(/ts$/, 'js')), ...rest], {
  cwd: folder,
  stdio: 'inherit',
});
process.exitCode = run.status ?? 1;
