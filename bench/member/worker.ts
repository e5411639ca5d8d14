/**
 * One member of the benchmarked cluster, controlled by its parent. It runs in its own process, so
 * that its CPU time can be measured.
 *
 * `node worker.js NAME DIRECTORY NAME=HOST:PORT,…`
 */
import { createInterface } from 'node:readline';
import {
  type Group,
  type Logger,
  type Machine,
  type MachineRestore,
  type Outcome,
  openMember,
} from '../../src/index.ts';
import type { WorkerRequest, WorkerResponse } from './protocol.ts';

/** A state machine that only counts commands. */
class Counter implements Machine {
  #applied = 0;

  apply(): Outcome {
    this.#applied++;
    return { ok: true, value: this.#applied };
  }

  snapshot(): Iterator<Uint8Array, void> {
    return [new TextEncoder().encode(String(this.#applied))].values();
  }

  restore(): MachineRestore {
    return {
      chunk: (bytes) => {
        this.#applied = Number(new TextDecoder().decode(bytes));
      },
      finish: () => {},
    };
  }
}

const LATENCIES_MAX = 100_000;

interface Load {
  readonly inFlight: number;
  readonly seconds: number;
  readonly countMax: number;
}

/** Keeps `inFlight` operations running for `seconds`, or until `countMax` are done. */
async function drive(operation: () => Promise<unknown>, load: Load): Promise<WorkerResponse> {
  const { inFlight, seconds, countMax } = load;
  const latenciesMs: number[] = [];
  let operations = 0;
  let started = 0;
  const startMs = performance.now();
  const endMs = startMs + seconds * 1000;
  const lane = async (): Promise<void> => {
    for (let beginMs = performance.now(); beginMs < endMs && started < countMax;) {
      started++;
      await operation();
      const nowMs = performance.now();
      operations++;
      if (latenciesMs.length < LATENCIES_MAX) latenciesMs.push(nowMs - beginMs);
      beginMs = nowMs;
    }
  };
  await Promise.all(Array.from({ length: inFlight }, lane));
  const tookSeconds = (performance.now() - startMs) / 1000;
  latenciesMs.sort((a, b) => a - b);
  const medianMs = latenciesMs[latenciesMs.length >> 1] ?? 0;
  const p99Ms = latenciesMs[Math.floor(latenciesMs.length * 0.99)] ?? 0;
  return { type: 'done', operations, seconds: tookSeconds, medianMs, p99Ms };
}

async function firstWrite(group: Group): Promise<WorkerResponse> {
  const startMs = performance.now();
  for (;;) {
    try {
      await group.propose(new Uint8Array(8), { timeoutMs: 30_000 });
      break;
    } catch {
      // The proposal was forwarded to a dead leader. Retry until a new one is elected.
      await new Promise((resolve) => setTimeout(resolve, 5));
    }
  }
  const medianMs = performance.now() - startMs;
  return { type: 'done', operations: 1, seconds: medianMs / 1000, medianMs, p99Ms: medianMs };
}

async function handle(
  request: WorkerRequest,
  group: Group,
  close: () => Promise<void>,
): Promise<WorkerResponse> {
  switch (request.type) {
    case 'write': {
      const command = new Uint8Array(request.bytes).fill(7);
      return await drive(() => group.propose(command), request);
    }
    case 'read':
      return await drive(() => group.readIndex(), {
        ...request,
        countMax: Number.POSITIVE_INFINITY,
      });
    case 'first-write':
      return await firstWrite(group);
    case 'usage': {
      const { user, system } = process.cpuUsage();
      return { type: 'usage', cpuUs: user + system, rssBytes: process.memoryUsage.rss() };
    }
    case 'leader':
      return { type: 'leader', isLeader: group.leadership.isLeader };
    case 'close':
      await close();
      process.exit(0);
  }
}

function send(response: WorkerResponse): void {
  process.stdout.write(`${JSON.stringify(response)}\n`);
}

const quiet = (): void => {};
const logger: Logger = {
  debug: quiet,
  info: quiet,
  warn: quiet,
  error: console.error,
  child: () => logger,
};

const [name, dataDir, peers] = process.argv.slice(2) as [string, string, string];
const member = await openMember({
  name,
  dataDir,
  peers: peers.split(',').map((peer) => {
    const [peerName, address] = peer.split('=') as [string, string];
    return { name: peerName, address };
  }),
  // The benchmark kills and restarts members on purpose, so their warnings are expected.
  logger,
});
const group = await member.group('bench', new Counter(), { timeoutMs: 60_000 });
await group.readIndex({ timeoutMs: 60_000 });
send({ type: 'ready' });
const lines = createInterface({ input: process.stdin });
for await (const line of lines)
  send(await handle(JSON.parse(line) as WorkerRequest, group, () => member.close()));
process.exit(0);
