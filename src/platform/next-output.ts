/** What Quorate adds to the output of `next build`: the build's date, and the files that Next cannot trace. */
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  realpathSync,
  writeFileSync,
} from 'node:fs';
import path from 'node:path';
import { QuorateError } from '../base/errors.ts';
import { PackageFiles } from './package-files.ts';

export interface NextBuild {
  readonly projectDir: string;
  readonly distDir: string;
}

/** A `.nft.json` file. Paths are relative to it. Without `symlinks`, Next looks for links itself. */
interface Trace {
  readonly files: string[];
  readonly symlinks?: [fileIndex: number, target: string][];
}

const recordName = 'quorate-build.json';
/** Standalone output has the files of each. With webpack, the first is written only later. */
const traceNames = ['next-server', 'server/app/_not-found/page', 'server/pages/_app'];
/** Quorate loads them by name from the application. */
const bucketSdks = [
  '@aws-sdk/client-s3',
  '@aws-sdk/credential-providers',
  '@aws-sdk/credential-provider-node',
  '@azure/identity',
  '@azure/storage-blob',
  '@google-cloud/storage',
];

/** Call it before pages are rendered, while any `fetch` cache is still that of an earlier build. */
export function recordBuild({ distDir }: NextBuild): void {
  const fetches = path.join(distDir, 'cache', 'fetch-cache');
  const mayReuse = existsSync(fetches) && readdirSync(fetches).length > 0;
  const beganMs = mayReuse ? 0 : Math.floor(performance.timeOrigin);
  mkdirSync(path.join(distDir, 'server'), { recursive: true });
  writeFileSync(path.join(distDir, 'server', recordName), JSON.stringify({ beganMs }));
}

/** No data of the build is older than this. Undefined if `withQuorate()` had no part in the build. */
export function buildBeganMs(serverDistDir: string): number | undefined {
  const file = path.join(serverDistDir, recordName);
  return existsSync(file) ? JSON.parse(readFileSync(file, 'utf8')).beganMs : undefined;
}

/**
 * Adds the store's worker thread, native packages and bucket SDKs to Next's traces.
 * `outputFileTracingIncludes` could not name the links that pnpm's packages need.
 *
 * @param isStandalone if false, the output may never be used apart from the project
 * @throws QuorateError `file-not-found`
 */
export function addToTraces(build: NextBuild, isStandalone: boolean): void {
  if (Object.hasOwn(process.versions, 'pnp')) {
    if (!isStandalone) return;
    const text =
      "could not add Quorate to the standalone output, because Yarn's Plug'n'Play installs no node_modules: set `nodeLinker: node-modules` in .yarnrc.yml";
    throw new QuorateError('file-not-found', text);
  }
  const distDir = realpathSync(build.distDir);
  const packages = new PackageFiles();
  packages.addQuorate();
  for (const name of bucketSdks) packages.add(name, realpathSync(build.projectDir));
  const traces = traceNames.map((name) => path.join(distDir, `${name}.js.nft.json`));
  const written = traces.filter((file) => existsSync(file));
  if (isStandalone && !packages.native.values().some((name) => /^(@lmdb\/|lmdb$)/.test(name))) {
    const text = `could not resolve the native package of lmdb for ${process.platform}-${process.arch}: install the optional dependencies`;
    throw new QuorateError('file-not-found', text);
  }
  if (isStandalone && written.length === 0) {
    const text = `could not add Quorate to the standalone output, because Next.js has not written ${traces[0]}: upgrade Quorate, or build without \`output: 'standalone'\``;
    throw new QuorateError('file-not-found', text);
  }
  packages.files.push(path.join(distDir, 'server', recordName));
  for (const file of written) extendTrace(file, packages);
}

function extendTrace(file: string, { files, links }: PackageFiles): void {
  const trace: Trace = JSON.parse(readFileSync(file, 'utf8'));
  const relative = (to: string) => path.relative(path.dirname(file), to);
  const listed = new Set(trace.files);
  for (const each of [...files, ...links.keys()]) {
    if (listed.has(relative(each))) continue;
    const target = links.get(each);
    if (target !== undefined) trace.symlinks?.push([trace.files.length, relative(target)]);
    trace.files.push(relative(each));
  }
  writeFileSync(file, JSON.stringify(trace));
}
