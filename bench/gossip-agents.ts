/**
 * Real gossip agents on loopback: how fast 200 of them in 4 processes converge, and their idle
 * cost.
 * `npm run bench -- gossip-agents [--members 200] [--processes 4] [--idle 20]`
 */
import { type ChildProcess, fork } from 'node:child_process';
import { createSocket } from 'node:dgram';
import { fileURLToPath } from 'node:url';
import type { Gossip } from '../src/gossip/api.ts';
import type { GossipHost } from '../src/gossip/host.ts';
import { openGossipOn } from '../src/gossip/open.ts';
import { NodeCrypto } from '../src/platform/crypto/node-crypto.ts';
import { nodeRandom } from '../src/platform/crypto/node-random.ts';
import { filePlace } from '../src/platform/files/file-place.ts';
import { NodePackets } from '../src/platform/net/node-packets.ts';
import { NodeStreams } from '../src/platform/net/node-streams.ts';
import { NodeClock } from '../src/platform/node-clock.ts';
import { re2Patterns } from '../src/platform/re2-patterns.ts';
import { silentLogger } from '../src/ports/logger.ts';
import type { Packets } from '../src/ports/packets.ts';

/** The benchmark's parameters. */
interface Plan {
  readonly members: number;
  readonly processes: number;
  readonly idleMs: number;
}

/** A command from the parent to a child process. */
type Command =
  | {
      readonly type: 'open';
      readonly first: number;
      readonly count: number;
      readonly join?: string;
    }
  | { readonly type: 'await'; readonly members: number }
  | { readonly type: 'measure' }
  | { readonly type: 'bare'; readonly sockets: number; readonly forMs: number }
  | { readonly type: 'close' };

/** A child's resource usage since it started. */
interface Usage {
  readonly cpuMs: number;
  readonly packets: number;
  readonly bytes: number;
  readonly memoryBytes: number;
}

/**
 * How many agents of a process join at once. The first joins the seed, and the rest join the first.
 */
const concurrentJoins = 10;

const goalConvergenceMs = 5_000;
const goalCpuShare = 0.05;

function readPlan(args: readonly string[]): Plan {
  const number = (name: string, fallback: number): number => {
    const at = args.indexOf(name);
    return at < 0 ? fallback : Number(args[at + 1]);
  };
  return {
    members: number('--members', 200),
    processes: number('--processes', 4),
    idleMs: number('--idle', 20) * 1_000,
  };
}

async function parent({ members, processes, idleMs }: Plan): Promise<void> {
  const children = Array.from({ length: processes }, () => new Child());
  await Promise.all(children.map((each) => each.request({ type: 'measure' })));
  const startMs = performance.now();
  const share = Math.ceil(members / processes);
  const seed = (await children[0]!.request({ type: 'open', first: 0, count: 1 })) as string;
  await Promise.all(
    children.map((each, index) => {
      const first = index * share + (index === 0 ? 1 : 0);
      const count = Math.min(members, (index + 1) * share) - first;
      return each.request({ type: 'open', first, count, join: seed });
    }),
  );
  const openedMs = performance.now() - startMs;
  await Promise.all(children.map((each) => each.request({ type: 'await', members })));
  const convergedMs = performance.now() - startMs;
  console.log(`${members} agents in ${processes} processes`);
  console.log(`  opened and joined   ${openedMs.toFixed(0)} ms`);
  const verdict = convergedMs < goalConvergenceMs ? 'under' : 'NOT under';
  console.log(`  converged           ${convergedMs.toFixed(0)} ms, ${verdict} 5 s`);

  const spent = await usage(children);
  console.log(
    `  CPU until then      ${(spent.cpuMs / 1_000).toFixed(2)} s, starting Node included`,
  );

  // Let the traffic caused by joining die down: broadcasts and the first push/pulls.
  await new Promise((resolve) => setTimeout(resolve, 15_000));
  const before = await usage(children);
  await new Promise((resolve) => setTimeout(resolve, idleMs));
  const after = await usage(children);
  const seconds = idleMs / 1_000;
  const cpuShare = (after.cpuMs - before.cpuMs) / idleMs;
  const each = (value: number, unit: string): string =>
    `${(value / seconds / members).toFixed(1)} ${unit} a second and member`;
  const goal = cpuShare < goalCpuShare ? 'under' : 'NOT under';
  console.log(`  idle CPU            ${(cpuShare * 100).toFixed(2)} % of a core, ${goal} 5 %`);
  console.log(`                      ${each((after.cpuMs - before.cpuMs) * 1_000, 'µs')}`);
  console.log(`  idle packets        ${each(after.packets - before.packets, 'sent')}`);
  console.log(`  idle bytes          ${each(after.bytes - before.bytes, 'B sent')}`);
  const memory = (after.memoryBytes / members / 1024).toFixed(0);
  console.log(`  memory              ${memory} KiB a member, the processes' own share included`);
  await Promise.all(children.map((each) => each.request({ type: 'close' })));
  const quiet = await usage(children);
  await Promise.all(
    children.map((each) => each.request({ type: 'bare', sockets: share, forMs: idleMs })),
  );
  const bare = ((await usage(children)).cpuMs - quiet.cpuMs) / idleMs;
  console.log(`  bare sockets        ${(bare * 100).toFixed(2)} % of a core for as many packets`);
  for (const each of children) each.end();
}

async function usage(children: readonly Child[]): Promise<Usage> {
  const all = (await Promise.all(
    children.map((each) => each.request({ type: 'measure' })),
  )) as Usage[];
  const sum = (read: (usage: Usage) => number): number =>
    all.reduce((total, each) => total + read(each), 0);
  return {
    cpuMs: sum((each) => each.cpuMs),
    packets: sum((each) => each.packets),
    bytes: sum((each) => each.bytes),
    memoryBytes: sum((each) => each.memoryBytes),
  };
}

/** A child process, which handles one command at a time. */
class Child {
  readonly #process: ChildProcess;

  constructor() {
    this.#process = fork(fileURLToPath(import.meta.url), ['--child']);
  }

  request(command: Command): Promise<unknown> {
    return new Promise((resolve, reject) => {
      const died = (code: number | null): void => reject(new Error(`a process ended: ${code}`));
      this.#process.once('exit', died);
      this.#process.once('message', (reply) => {
        this.#process.off('exit', died);
        resolve((reply as { answer: unknown }).answer);
      });
      this.#process.send(command);
    });
  }

  end(): void {
    this.#process.disconnect();
  }
}

function child(): void {
  const agents: Gossip[] = [];
  const counts = { packets: 0, bytes: 0 };
  const execute = async (command: Command): Promise<unknown> => {
    switch (command.type) {
      case 'open': {
        const last = command.first + command.count;
        for (let index = command.first; index < last; index += concurrentJoins) {
          const together = Math.min(concurrentJoins, last - index);
          const opening = Array.from({ length: together }, (_, at) => {
            const own = agents[0]?.address;
            const join = own === undefined ? command.join : `${own.host}:${own.port}`;
            return openGossipOn(host(counts), {
              name: `member-${index + at}`,
              bind: '127.0.0.1:0',
              // Timeouts are not under test, and the run must finish on a busy machine.
              settings: { tcpTimeoutMs: 120_000 },
              ...(join === undefined ? {} : { join: [join] }),
            });
          });
          for (const agent of await Promise.all(opening)) {
            agents.push(agent);
            void agent.closed.then(({ reason, error }) => {
              if (reason === 'failed') console.error(`${agent.name} has ended:`, error);
            });
          }
        }
        const { host: ip, port } = agents[0]!.address;
        return `${ip}:${port}`;
      }
      case 'await':
        while (!agents.every((agent) => agent.statistics().alive === command.members)) {
          await new Promise((resolve) => setTimeout(resolve, 10));
        }
        return undefined;
      case 'measure': {
        const { user, system } = process.cpuUsage();
        const cpuMs = (user + system) / 1_000;
        return { ...counts, cpuMs, memoryBytes: process.memoryUsage().rss };
      }
      case 'bare':
        await exchangeBaselinePings(command.sockets, command.forMs);
        return undefined;
      case 'close':
        await Promise.all(agents.map((agent) => agent.close()));
        return undefined;
    }
  };
  process.on('message', (command) => {
    void execute(command as Command).then((reply) => process.send?.({ answer: reply }));
  });
}

/**
 * The baseline: the UDP traffic of idle agents, without agents. Each socket sends one ping and
 * receives one reply per second. It shows how much of the agents' idle cost is due to the machine.
 */
async function exchangeBaselinePings(count: number, forMs: number): Promise<void> {
  const ping = new Uint8Array(113);
  const sockets = await Promise.all(
    Array.from({ length: count }, async () => {
      const socket = createSocket('udp4');
      socket.on('message', (bytes, from) => {
        // Reply only to pings. A reply is one byte longer, so it triggers no further reply.
        if (bytes.length === 113) socket.send(new Uint8Array(114), from.port, from.address);
      });
      await new Promise<void>((resolve) => socket.bind(0, '127.0.0.1', resolve));
      return socket;
    }),
  );
  const timers = sockets.map((socket, index) => {
    const { port } = sockets[(index + 1) % count]!.address();
    return setInterval(() => socket.send(ping, port, '127.0.0.1'), 990 + (index % 20));
  });
  await new Promise((resolve) => setTimeout(resolve, forMs));
  for (const timer of timers) clearInterval(timer);
  for (const socket of sockets) socket.close();
}

function host(counts: { packets: number; bytes: number }): GossipHost {
  const packets = new NodePackets();
  const counting: Packets = {
    bind: (address, events, reply) => {
      packets.bind(address, events, (socket) => {
        if (socket instanceof Error) {
          reply(socket);
          return;
        }
        reply({
          address: socket.address,
          send: (bytes, to, done) => {
            counts.packets++;
            counts.bytes += bytes.length;
            socket.send(bytes, to, done);
          },
          close: (done) => socket.close(done),
        });
      });
    },
  };
  return {
    clock: new NodeClock(),
    random: nodeRandom(),
    streams: new NodeStreams(),
    packets: counting,
    crypto: new NodeCrypto(),
    patterns: re2Patterns,
    logger: silentLogger,
    place: filePlace,
    hostName: 'bench',
    runtime: {},
  };
}

if (process.argv[2] === '--child') child();
else await parent(readPlan(process.argv.slice(2)));
