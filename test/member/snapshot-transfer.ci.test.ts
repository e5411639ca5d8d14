/**
 * A large snapshot transfer over real sockets is rate-limited and resumes after a broken
 * connection. Each member is reached through a proxy that counts bytes and can break the busiest
 * connection.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { afterEach, expect, test } from 'vitest';
import { type Logger, type Machine, type MachineRestore, openMember } from '../../src/index.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { freePorts } from '../processes/ports.ts';
import { until } from '../processes/waiting.ts';
import { bytes } from './journal.ts';
import { steady } from './steady.ts';

const chunks = 96;
const chunkBytes = 64 * 2 ** 10;
const stateBytes = chunks * chunkBytes;
/** Enough to trigger one snapshot, but not a second that would replace it in transit. */
const commands = 44;
const bytesPerSecondMax = 3 * 2 ** 20;

const ends: (() => Promise<unknown> | unknown)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

/** A machine that counts commands, and whose state is large and incompressible. */
class Large implements Machine {
  applied = 0;
  restoredChunks = 0;
  wrongChunks = 0;
  restored = false;

  apply() {
    return { ok: true, value: ++this.applied } as const;
  }

  *snapshot(): Generator<Uint8Array, void> {
    const { applied } = this;
    for (let chunk = 0; chunk < chunks; chunk++) yield chunkOf(chunk, applied);
  }

  restore(): MachineRestore {
    this.restoredChunks = 0;
    return {
      chunk: (content) => {
        const applied = content[1]! * 256 + content[2]!;
        const same = Buffer.compare(content, chunkOf(this.restoredChunks++, applied)) === 0;
        if (!same) this.wrongChunks++;
        this.applied = applied;
      },
      finish: () => {
        this.restored = true;
      },
    };
  }
}

function chunkOf(chunk: number, applied: number): Uint8Array {
  const content = new Uint8Array(chunkBytes);
  for (let at = 3; at < chunkBytes; at++) content[at] = (chunk * 31 + at * at) % 251;
  content.set([chunk % 256, applied >> 8, applied % 256]);
  return content;
}

/** A proxy that counts the bytes of each connection. */
class CountingProxy {
  readonly connections = new Map<Socket, { readonly to: Socket; bytes: number }>();
  /** The total over all connections. */
  bytes = 0;
  /** Drops new connections. */
  isBlocked = false;
  readonly #server: Server;

  constructor(port: number, to: number) {
    this.#server = createServer((socket) => {
      if (this.isBlocked) return void socket.destroy();
      const through = { to: connect(to, '127.0.0.1'), bytes: 0 };
      this.connections.set(socket, through);
      const count = (data: Buffer): void => {
        through.bytes += data.length;
        this.bytes += data.length;
      };
      socket.on('data', count).pipe(through.to);
      through.to.on('data', count).pipe(socket);
      const end = (): void => {
        this.connections.delete(socket);
        socket.destroy();
        through.to.destroy();
      };
      for (const each of [socket, through.to]) each.on('error', end).on('close', end);
    });
    this.#server.listen(port, '127.0.0.1');
  }

  close(): Promise<void> {
    for (const socket of this.connections.keys()) socket.destroy();
    return new Promise((resolve) => this.#server.close(() => resolve()));
  }
}

async function trio() {
  const names = ['a', 'b', 'c'];
  const ports = await freePorts(6);
  const proxies = names.map((_, at) => new CountingProxy(ports[at]!, ports[at + 3]!));
  const directory = await temporaryDirectory();
  ends.push(() => directory.remove());
  for (const proxy of proxies) ends.push(() => proxy.close());
  const peers = names.map((name, at) => ({ name, address: `127.0.0.1:${ports[at]}` }));
  const said: string[] = [];
  const say = (_: unknown, message?: string): void => void said.push(message ?? '');
  const logger: Logger = { debug: () => {}, info: say, warn: say, error: say, child: () => logger };
  const settings = {
    snapshotAfterBytes: 20_000,
    keptEntries: 0,
    snapshotBytesPerSecondMax: bytesPerSecondMax,
  };
  const open = async (at: number) => {
    const member = await openMember({
      name: names[at]!,
      dataDir: `${directory.path}/${names[at]}`,
      peers,
      listen: `127.0.0.1:${ports[at + 3]}`,
      advertise: `127.0.0.1:${ports[at]}`,
      logger,
      // A new leader would send its own snapshot from the start.
      ...steady(settings, 50),
    });
    ends.push(() => member.close());
    const machine = new Large();
    const group = await member.group('large', machine);
    return { member, machine, group };
  };
  const all = await Promise.all(names.map((_, at) => open(at)));
  const passed = (): number => proxies.reduce((sum, proxy) => sum + proxy.bytes, 0);
  /** Breaks the connection that has carried the most bytes. */
  const cut = async (): Promise<void> => {
    const connections = proxies.flatMap((proxy) => [...proxy.connections]);
    connections.sort(([, one], [, other]) => other.bytes - one.bytes);
    // Block redials, or the follower could reconnect before the next chunk and nothing would fail.
    for (const proxy of proxies) proxy.isBlocked = true;
    connections[0]![0].destroy();
    await until('the transfer to fail', () => said.includes('sending a snapshot failed'));
    for (const proxy of proxies) proxy.isBlocked = false;
  };
  return { all, open, said, passed, cut };
}

test('a snapshot is rate-limited, and resumes after a broken connection', async () => {
  const { all, open, said, passed, cut } = await trio();
  const [a, b, c] = all;
  await c!.member.close();
  await Promise.all(
    Array.from({ length: commands }, () => a!.group.propose(bytes('x'.repeat(500)))),
  );
  await until('c to be far behind', () =>
    [a, b].every((each) => each!.group.status().firstIndex > 20),
  );
  const before = passed();
  const beganMs = performance.now();
  const again = open(2);
  await until('most of the snapshot to be there', () => passed() - before > 0.6 * stateBytes);
  expect(said).not.toContain('sending a snapshot failed');
  const cutAt = passed() - before;
  await cut();
  const { machine, group } = await again;
  await until('all of it to be there', () => machine.restored);
  const tookMs = performance.now() - beganMs;
  const allBytes = passed() - before;
  expect(machine.restoredChunks).toBe(chunks);
  expect(machine.wrongChunks).toBe(0);
  // Restarting from the beginning would resend all `cutAt` bytes.
  expect(allBytes).toBeLessThan(stateBytes + cutAt / 2);
  expect(tookMs).toBeGreaterThan((700 * stateBytes) / bytesPerSecondMax);
  expect(await group.propose(bytes('y'))).toBe(commands + 1);
});
