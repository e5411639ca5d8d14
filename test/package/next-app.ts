/** Builds examples/next once, and starts it as standalone replicas, or as one plain `next start`. */
import { once } from 'node:events';
import { cpSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { freePort } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { patienceMs, patientStore } from '../processes/waiting.ts';
import { NewProject } from './new-project.ts';
import { sharedDirectory } from './shared-files.ts';
import { orNewest } from './versions.ts';

const example = join(import.meta.dirname, '../../examples/next');
const { dependencies } = JSON.parse(readFileSync(join(example, 'package.json'), 'utf8'));
const packages = Object.entries(dependencies).map((each) => orNewest(each.join('@')));
const quiet = ['--no-audit', '--no-fund', '--ignore-scripts', '--prefer-offline'];
/** With the default of 5 s, a slow test may reuse a connection just as the server closes it. */
const keepAliveMs = '3600000';

/** Lets a test hold one read of the price after it has its result: `hold` becomes `held`, until that is removed. */
const heldDatabase = `
  import { existsSync } from 'node:fs';
  import { rename } from 'node:fs/promises';
  import { setTimeout } from 'node:timers/promises';
  import { after } from 'next/server';
  import * as real from './real-database.js';
  const [hold, held, later] = ['.hold', '.held', '.later'].map((end) => process.env.PRICE_FILE + end);
  async function untilRemoved(file) {
    while (existsSync(/* turbopackIgnore: true */ file)) await setTimeout(10);
  }
  export async function readPrice() {
    const price = await real.readPrice();
    await rename(hold, held).then(() => untilRemoved(held), () => {});
    return price;
  }
  export async function writePrice(price) {
    await real.writePrice(price);
    if (existsSync(/* turbopackIgnore: true */ later))
      after(async () => {
        await untilRemoved(later);
        console.log('after() counted', await (await globalThis.sharedStore).counter('after').add());
      });
  }`;

/** A read-only project with the example's dependencies. */
export function installedNext(project: NewProject): string {
  return sharedDirectory(packages.join(), project.folder, (into) =>
    project.npm('install', '--prefix', into, ...quiet, ...packages),
  );
}

export interface NextServer {
  readonly url: string;
  readonly folder: string;
  readonly program: Program;
}

export class NextApp {
  readonly project = new NewProject();
  /** Apart from the project, so that a replica cannot find what its image lacks. */
  readonly #host = new NewProject();
  readonly #programs: Program[] = [];
  readonly bucket = join(this.#host.folder, 'bucket');
  /** The database of all servers. */
  readonly priceFile = join(this.#host.folder, 'price.txt');
  readonly #cli = this.project.tool('next', 'dist', 'bin', 'next');
  readonly #config = join(this.project.folder, 'next.config.mjs');
  readonly #image = join(this.#host.folder, 'image');

  install(): void {
    const { project } = this;
    cpSync(example, project.folder, { recursive: true });
    project.run('cp', ['-al', join(installedNext(project), 'node_modules'), '.']);
    project.installPackage(...packages);
  }

  /** Call it before the build. */
  useHeldDatabase(): void {
    const database = join(this.project.folder, 'app', 'database.js');
    renameSync(database, join(this.project.folder, 'app', 'real-database.js'));
    writeFileSync(database, heldDatabase);
    // On a busy machine, a held `after()` outlasts the default drain.
    const module = join(this.project.folder, 'store.mjs');
    const source = readFileSync(module, 'utf8');
    writeFileSync(module, source.replace('const options = {', `$& drainMs: ${patienceMs},`));
  }

  build(...flags: string[]): void {
    const { project } = this;
    const config = readFileSync(this.#config, 'utf8');
    const cheap = 'cpus: 1, turbopackSourceMaps: false, turbopackFileSystemCacheForBuild: false';
    const settings = `output: 'standalone', experimental: { ${cheap} },`;
    writeFileSync(this.#config, config.replace('withQuorate({', `$& ${settings}`));
    project.run('env', [
      'NEXT_TELEMETRY_DISABLED=1',
      process.execPath,
      this.#cli,
      'build',
      ...flags,
    ]);
    renameSync(join(project.folder, '.next', 'standalone'), this.#image);
    writeFileSync(this.#config, config);
  }

  /** A new container: its disk has only what the build left. */
  replica(env: Record<string, string> = {}): Promise<NextServer> {
    const folder = mkdtempSync(join(this.#host.folder, 'replica-'));
    // The links in it still lead to the image, so the bundles load a second copy of Quorate.
    cpSync(join(this.#image, '.next'), join(folder, '.next'), { recursive: true });
    this.#host.run('cp', ['-aln', `${this.#image}/.`, folder]);
    const FLEET = JSON.stringify({ ...patientStore, cluster: { leaveTimeoutMs: patienceMs } });
    const own = { STORE_BUCKET: this.bucket, FLEET, KEEP_ALIVE_TIMEOUT: keepAliveMs, ...env };
    return this.#start(folder, join(folder, 'server.js'), [], own);
  }

  /** The same build without Quorate's handlers. */
  plain(): Promise<NextServer> {
    const folder = mkdtempSync(join(this.project.folder, 'plain-'));
    cpSync(join(this.project.folder, '.next'), join(folder, '.next'), { recursive: true });
    const settings = /withQuorate\((\{.*\})/.exec(readFileSync(this.#config, 'utf8'))![1];
    writeFileSync(join(folder, 'next.config.mjs'), `export default ${settings};`);
    const file = join(folder, '.next', 'required-server-files.json');
    const manifest = JSON.parse(readFileSync(file, 'utf8'));
    Object.assign(manifest.config, { cacheHandler: undefined, cacheHandlers: {} });
    writeFileSync(file, JSON.stringify(manifest));
    const args = ['start', '-H', '127.0.0.1', '--keepAliveTimeout', keepAliveMs];
    return this.#start(folder, this.#cli, args, {});
  }

  dev(): Promise<NextServer> {
    return this.#start(this.project.folder, this.#cli, ['dev', '-H', '127.0.0.1'], {});
  }

  async close(): Promise<void> {
    await Promise.all(this.#programs.map((each) => each.end('SIGKILL')));
    this.#host.remove();
    rmSync(this.project.folder, { recursive: true, force: true, maxRetries: 3 });
  }

  async #start(cwd: string, script: string, args: string[], own: object): Promise<NextServer> {
    const PORT = String(await freePort());
    const env = {
      PORT,
      HOSTNAME: '127.0.0.1',
      PRICE_FILE: this.priceFile,
      NEXT_TELEMETRY_DISABLED: '1',
      ...own,
    };
    const program = new Program('next', script, args, 'Ready', { cwd, env });
    this.#programs.push(program);
    await program.ready();
    return { url: `http://127.0.0.1:${PORT}`, folder: cwd, program };
  }
}

/** The price on a page of the example, and whether Next's cache of pages had it. */
export async function priceOn({ url, program }: NextServer, path: string) {
  const response = await fetch(url + path);
  const text = await response.text();
  const price = /price: (\d+)/.exec(text)?.[1];
  if (price === undefined) throw new Error(`${path} gave ${response.status}:\n${program.log}`);
  return { price: Number(price), cache: response.headers.get('x-nextjs-cache') };
}

/**
 * Submits the form as a browser without JavaScript does, and returns the price on the response.
 * @param meanwhile runs once the server has the request's headers, and delays its body
 */
export async function submitPrice(
  { url }: NextServer,
  price: number,
  meanwhile = async () => {},
): Promise<number> {
  const page = await (await fetch(`${url}/price`)).text();
  const form = new FormData();
  form.set(/\$ACTION_ID_\w+/.exec(page)![0], '');
  form.set('price', String(price));
  const body = new Response(form);
  const headers = { ...Object.fromEntries(body.headers), origin: url, expect: '100-continue' };
  const sent = request(`${url}/price`, { method: 'POST', headers, agent: false });
  await once(sent, 'continue');
  const send = async () => sent.end(await body.bytes());
  const [[response]] = await Promise.all([once(sent, 'response'), meanwhile().then(send)]);
  return Number(/price: (\d+)/.exec(await text(response))?.[1]);
}
