/** Starts SeaweedFS's S3 gateway on loopback, with dummy credentials and one bucket named `test`. */
import { spawn, spawnSync } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { AwsClient } from 'aws4fetch';
import { memoryFolder } from '../../scripts/test-runner/memory-folder.mjs';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';

const weed = process.env.QUORATE_WEED || 'weed';
const credentials = { accessKeyId: 'dummy-id', secretAccessKey: 'dummy-secret' };
const logCharactersMax = 8000;
const startMsMax = 180_000;

export interface Seaweed {
  readonly endpoint: string;
  readonly credentials: typeof credentials;
  close(): Promise<void>;
}

/** The reason to skip a test that needs SeaweedFS, or undefined if it can run. */
export function seaweedMissing(): string | undefined {
  const { stdout } = spawnSync(weed, ['version'], { encoding: 'utf8' });
  const [, major, minor] = /^version \S+ (\d+)\.(\d+)/m.exec(stdout ?? '') ?? [];
  // Earlier versions let several conditional writes win.
  if (Number(major) * 1000 + Number(minor) >= 4018) return undefined;
  return 'needs SeaweedFS 4.18 or newer, as `weed` on PATH or in QUORATE_WEED';
}

export async function startSeaweed(): Promise<Seaweed> {
  // A real bucket is not on the replicas' disk, where flushing its uploads would stall their syncs.
  const directory = await mkdtemp(join(memoryFolder() ?? tmpdir(), 'quorate-'));
  const ports = await freePorts(8);
  const endpoint = `http://127.0.0.1:${ports[0]}`;
  // An empty environment and home keep it from finding real credentials or settings.
  const env = { PATH: process.env.PATH, HOME: directory };
  const child = spawn(weed, prepare(directory, ports), { cwd: directory, env });
  let log = '';
  const note = (text: unknown): void => {
    log = (log + String(text)).slice(-logCharactersMax);
  };
  child.on('error', note);
  for (const stream of [child.stdout, child.stderr]) stream.on('data', note);
  const closed = new Promise((resolve) => child.once('close', resolve));
  const close = async (): Promise<void> => {
    child.kill('SIGKILL');
    await closed;
    await rm(directory, { recursive: true, force: true });
  };
  const client = new AwsClient({ ...credentials, service: 's3', region: 'us-east-1', retries: 0 });
  const accepts = async (method: string, path: string, body?: string): Promise<boolean> => {
    if (child.exitCode !== null) throw new Error('it has exited');
    const request = { method, body: body ?? null, signal: AbortSignal.timeout(20_000) };
    const response = await client.fetch(endpoint + path, request).catch(note);
    await response?.arrayBuffer();
    return response?.ok === true || response?.status === 409;
  };
  try {
    await until('a bucket', () => accepts('PUT', '/test'), startMsMax);
    await until('a volume', () => accepts('PUT', '/test/ready', 'x'), startMsMax);
    await until('a delete', () => accepts('DELETE', '/test/ready'));
  } catch (cause) {
    await close();
    throw new Error(`SeaweedFS did not start:\n${log}`, { cause });
  }
  return { endpoint, credentials, close };
}

/** Writes the configuration, and returns the command line. The gateway gets the first port. */
function prepare(directory: string, ports: readonly number[]): string[] {
  const [config, data] = [join(directory, 's3.json'), join(directory, 'data')];
  const keys = [{ accessKey: credentials.accessKeyId, secretKey: credentials.secretAccessKey }];
  const actions = ['Admin', 'Read', 'Write', 'List'];
  writeFileSync(
    config,
    JSON.stringify({ identities: [{ name: 't', credentials: keys, actions }] }),
  );
  mkdirSync(data);
  return [
    'server',
    ...['-ip=127.0.0.1', '-ip.bind=127.0.0.1', '-master.telemetry=false', `-dir=${data}`],
    ...['-s3', `-s3.config=${config}`, '-s3.port.iceberg=0'],
    ...['-master.volumeSizeLimitMB=1024', '-volume.max=64'],
    ...['s3', 'filer'].map((part) => `-${part}.localSocket=${join(directory, part)}.sock`),
    ...['s3', 'master', 'volume', 'filer'].flatMap((part, at) => [
      `-${part}.port=${ports[2 * at]}`,
      `-${part}.port.grpc=${ports[2 * at + 1]}`,
    ]),
  ];
}
