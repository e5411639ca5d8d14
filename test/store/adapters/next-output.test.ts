/** What `withQuorate()` checks in a build, and adds to its output. */
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { withQuorate } from '../../../src/next.ts';
import { addToTraces, buildBeganMs } from '../../../src/platform/next-output.ts';
import { rejects } from '../support/rig.ts';

const handler = 'export default class { static updateTags() {} }';
const traceFile = 'web/.next/next-server.js.nft.json';
const manifest = (dependency?: string) =>
  JSON.stringify({ dependencies: dependency ? { [dependency]: '*' } : {} });

/** An application in the folder `web` of a workspace. */
function project(files: Record<string, string>) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), 'quorate-next-')));
  vi.stubEnv('NEXT_PHASE', undefined);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    rmSync(root, { recursive: true });
  });
  const all = { 'web/store.mjs': handler, [traceFile]: '{"files":[],"symlinks":[]}', ...files };
  for (const [name, text] of Object.entries(all)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), text);
  }
  const compiler = { runAfterProductionCompile: vi.fn() };
  const folders = { projectDir: join(root, 'web'), distDir: join(root, 'web', '.next') };
  const config = withQuorate({ compiler, output: 'standalone' }, join(root, 'web', 'store.mjs'));
  const build = () => config.compiler.runAfterProductionCompile(folders);
  return { root, build, folders, ownHook: compiler.runAfterProductionCompile };
}

test.each(['export function store() {}', 'export default function () {}'])(
  'the build rejects the module "%s"',
  async (source) => {
    const { build } = project({ 'web/store.mjs': source });
    await rejects(build, 'invalid-config', 'the result of cacheHandler()');
  },
);

test("the build opens no store, and runs the application's own hook", async () => {
  const { build, folders, ownHook } = project({});
  await build();
  expect(ownHook.mock.calls).toEqual([[folders]]);
  expect(process.env.NEXT_PHASE).toBe('phase-production-build');
});

test("the trace gains LMDB's binary, and a linked bucket SDK with its dependencies", async () => {
  const { root, build, folders } = project({
    'packages/node_modules/sdk/package.json': manifest('helper'),
    'packages/node_modules/helper/package.json': manifest(),
  });
  const link = join(root, 'node_modules', '@google-cloud', 'storage');
  const sdk = join(root, 'packages', 'node_modules', 'sdk');
  mkdirSync(dirname(link), { recursive: true });
  symlinkSync(sdk, link, 'junction');
  await build();
  const trace = JSON.parse(readFileSync(join(root, traceFile), 'utf8'));
  const absolute = (file: string) => join(folders.distDir, file);
  const files: string[] = trace.files.map(absolute);
  expect(files).toContain(join(sdk, '..', 'helper', 'package.json'));
  expect(files).toContainEqual(expect.stringMatching(/@lmdb.*\.node$/));
  const links = trace.symlinks.map(([at, to]: [number, string]) => [files[at], absolute(to)]);
  expect(links).toContainEqual([link, sdk]);
});

test('the build fails if a package cannot be resolved', async () => {
  const { build } = project({
    'node_modules/@azure/identity/package.json': manifest('lost-helper'),
  });
  await rejects(build, 'file-not-found', 'could not resolve lost-helper');
});

test("with Yarn's Plug'n'Play, only standalone output fails, and names the setting", async () => {
  const { build, folders } = project({
    'node_modules/@azure/identity/package.json': manifest('zipped-helper'),
  });
  Object.assign(process.versions, { pnp: '3' });
  onTestFinished(() => void Reflect.deleteProperty(process.versions, 'pnp'));
  await rejects(build, 'file-not-found', 'nodeLinker: node-modules');
  expect(() => addToTraces(folders, false)).not.toThrow();
});

test.each([
  [{}, Math.floor(performance.timeOrigin)],
  [{ 'web/.next/cache/fetch-cache/key': '{}' }, 0],
])('a build that finds %j has the date of its oldest data', async (files, beganMs) => {
  const { build, folders } = project(files);
  const server = join(folders.distDir, 'server');
  expect(buildBeganMs(server)).toBeUndefined();
  await build();
  expect(buildBeganMs(server)).toBe(beganMs);
});
