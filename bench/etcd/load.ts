/** Generates load on a server, with h2load or one of the clients in this folder. */
import { type ChildProcess, type StdioOptions, spawn } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { goProgram } from './go-programs.ts';
import { percentile } from './unary.ts';

/** The parameters of the many-keys client. */
export interface LoadRequest {
  readonly port: number;
  readonly kind: 'put' | 'txn' | 'range' | 'serializable';
  readonly connections: number;
  readonly streams: number;
  readonly warmUpMs: number;
  readonly seconds: number;
}

/**
 * The parameters of the watch client. Watchers are spread over `streams` streams per connection.
 */
export interface WatchRequest extends Omit<LoadRequest, 'kind'> {
  readonly watchers: number;
}

export interface LoadResult {
  readonly count: number;
  readonly seconds: number;
  readonly medianMs: number;
  readonly p99Ms: number;
  readonly failed: number;
}

/** How long a client may overrun its duration before it is killed and the benchmark fails. */
const overrunMsMax = 60_000;

/** Running clients, tracked so that none outlives the benchmark. */
const clients = new Set<ChildProcess>();

export function endClients(): void {
  for (const client of clients) client.kill('SIGKILL');
}

export function startClient(
  [program, ...args]: readonly [string, ...string[]],
  stdio: StdioOptions,
): ChildProcess {
  const child = spawn(program, args, { stdio });
  clients.add(child);
  return child.once('close', () => clients.delete(child));
}

/** Runs a program, calls `line` for each line it prints, and returns its complete output. */
async function run(
  command: readonly [string, ...string[]],
  seconds: number,
  line: (text: string) => void = () => {},
): Promise<string> {
  const child = startClient(command, ['ignore', 'pipe', 'inherit']);
  const timer = setTimeout(() => child.kill('SIGKILL'), seconds * 1000 + overrunMsMax);
  let output = '';
  let lineStart = 0;
  child.stdout!.setEncoding('utf8').on('data', (text: string) => {
    output += text;
    for (
      let end = output.indexOf('\n', lineStart);
      end !== -1;
      end = output.indexOf('\n', lineStart)
    ) {
      line(output.slice(lineStart, end));
      lineStart = end + 1;
    }
  });
  const code = await new Promise((resolve) => child.once('close', resolve));
  clearTimeout(timer);
  if (code !== 0) throw new Error(`${command[0]} ended with ${code}`);
  return output;
}

/** The script that runs a client in its own process or, preloaded into a server, profiles it. */
export const worker = fileURLToPath(new URL('./worker.js', import.meta.url));

/** Runs a load client. Calls `begun` after its warm-up and `done` after its measurement. */
export async function clientLoad(
  client: 'many-keys' | 'watchers' | 'go',
  request: LoadRequest | WatchRequest,
  { begun, done }: { readonly begun: () => void; readonly done: () => void },
): Promise<LoadResult> {
  let result: LoadResult | undefined;
  const command: [string, ...string[]] =
    client === 'go' ? [goProgram('client')] : [process.execPath, worker, client];
  await run([...command, JSON.stringify(request)], request.seconds, (text) => {
    if (text === 'begin') return begun();
    done();
    result = JSON.parse(text) as LoadResult;
  });
  if (result === undefined) throw new Error(`${client} found nothing`);
  if (result.failed > 0) throw new Error(`${result.failed} requests of ${client} failed`);
  return result;
}

/** The request that h2load repeats, with a duration or a count. */
export interface H2loadOptions {
  readonly port: number;
  readonly path: string;
  readonly body: Uint8Array;
  readonly connections: number;
  readonly streams: number;
  readonly until: { readonly seconds: number } | { readonly count: number };
  /** The folder for its request body and log files. */
  readonly folder: string;
}

/** Repeats one request with h2load. It ignores gRPC status, so check the request beforehand. */
export async function h2load(request: H2loadOptions): Promise<LoadResult> {
  const [file, log] = [join(request.folder, 'body'), join(request.folder, 'requests.log')];
  writeFileSync(file, request.body);
  writeFileSync(log, '');
  const { connections, streams, until } = request;
  const startedMs = performance.now();
  await run(
    [
      'h2load',
      ...('seconds' in until ? ['-D', String(until.seconds)] : ['-n', String(until.count)]),
      ...['-c', String(connections), '-m', String(streams), '-t', '1'],
      ...['-H', 'content-type: application/grpc', '-H', 'te: trailers', '-d', file],
      ...[`--log-file=${log}`, `http://127.0.0.1:${request.port}${request.path}`],
    ],
    'seconds' in until ? until.seconds : 0,
  );
  const seconds = 'seconds' in until ? until.seconds : (performance.now() - startedMs) / 1000;
  const lines = readFileSync(log, 'latin1').split('\n').slice(0, -1);
  const micros = Float64Array.from(lines, (line) => Number(line.split('\t')[2])).sort();
  const failed = lines.filter((line) => line.split('\t')[1] !== '200').length;
  if (failed > 0) throw new Error(`${failed} of ${lines.length} requests failed`);
  const [medianMs, p99Ms] = [percentile(micros, 0.5) / 1000, percentile(micros, 0.99) / 1000];
  return { count: lines.length, seconds, medianMs, p99Ms, failed };
}
