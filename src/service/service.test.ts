/** A service in this process, with a store in memory and a process that only records its exit. */

import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { get } from 'node:http';
import { type AddressInfo, connect } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { QuorateError } from '../base/errors.ts';
import { NodeClock } from '../platform/node-clock.ts';
import { silentLogger } from '../ports/logger.ts';
import { memoryStore } from '../store.ts';
import { deadlinesOf, exitAfterMs } from './deadlines.ts';
import { type ServiceOptions, serviceSettings } from './options.ts';
import { Service, type ServiceContext, type StartService } from './service.ts';

const forever = () => new Promise<never>(() => {});
const store = { name: 'a', dataDir: 'unused' };

function run(start: StartService, options: Partial<ServiceOptions> = {}, leaveMs = 60_000) {
  const opened = memoryStore();
  const listeners = new Map<string, (value: never) => void>();
  const on = (event: string) => (listener: (value: never) => void) => {
    listeners.set(event, listener);
    return () => void listeners.delete(event);
  };
  let exit!: (code: number) => void;
  const exited = new Promise<number>((resolve) => {
    exit = resolve;
  });
  let entered!: (context: ServiceContext) => void;
  const context = new Promise<ServiceContext>((resolve) => {
    entered = resolve;
  });
  const host = { onStopSignal: on('signal'), onUncaught: on('uncaught'), exit };
  const ports = {
    clock: new NodeClock(),
    logger: silentLogger,
    host,
    openStore: async () => opened,
  };
  const settings = serviceSettings({ store, host: '127.0.0.1', port: '0', ...options });
  const deadlines = { ...settings.deadlines, hooksMs: 50, leaveMs };
  const running = new Service(ports, { ...settings, deadlines }).run((given) => {
    entered(given);
    return start(given);
  });
  const emit = (event: string) => listeners.get(event)?.(undefined as never);
  onTestFinished(() => emit('signal'));
  async function statusOf(path: string): Promise<number | undefined> {
    const address = (await context).server.address()!;
    const to =
      typeof address === 'string'
        ? { socketPath: address }
        : { host: '127.0.0.1', port: address.port };
    return new Promise((resolve, reject) => {
      get({ ...to, path, agent: false }, (response) => resolve(response.resume().statusCode)).on(
        'error',
        reject,
      );
    });
  }
  return { store: opened, running, exited, context, listeners, emit, statusOf };
}

const paths = ['/livez', '/readyz?full', '/'];

test('is alive but not ready during its callback, which a signal does not wait for', async () => {
  const service = run(forever, { drainMs: Infinity });
  expect(await Promise.all(paths.map(service.statusOf))).toEqual([200, 503, 503]);
  service.emit('signal');
  expect(await service.exited).toBe(0);
  expect((await service.context).signal.aborted).toBe(true);
  await service.store.closed;
});

test('a worker answers the probes on a socket path, and stops at its own signal', async (context) => {
  context.skip(process.platform === 'win32', 'Windows has no socket files');
  const folder = mkdtempSync(join(tmpdir(), 'quorate-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const stop = new AbortController();
  const service = run(() => {}, {
    port: join(folder, 'http'),
    store: { ...store, signal: stop.signal },
  });
  await service.running;
  expect(await Promise.all(paths.map(service.statusOf))).toEqual([200, 200, 404]);
  stop.abort();
  expect(await service.exited).toBe(0);
});

test('a listener that fails gets a response, and a closed store ends the process', async () => {
  const service = run(() => async ({ url }) => {
    throw url === '/bug' ? new Error('a bug') : new QuorateError('no-leader', 'no leader');
  });
  await service.running;
  expect(await Promise.all(['/bug', '/'].map(service.statusOf))).toEqual([500, 503]);
  await service.store.close();
  expect(await service.exited).toBe(1);
});

test("a request that the service's signal ends is no error", async () => {
  const error = vi.spyOn(silentLogger, 'error');
  onTestFinished(() => error.mockRestore());
  const service = run(({ store, signal }) => async () => {
    const next = store.watch({ prefix: 'a', signal })[Symbol.asyncIterator]().next();
    service.emit('signal');
    await next;
  });
  await service.running;
  expect(await service.statusOf('/')).toBe(503);
  expect(await service.exited).toBe(0);
  expect(error).not.toHaveBeenCalled();
});

test.each<[RegExp, StartService, Partial<ServiceOptions>]>([
  [/no database/, () => Promise.reject(new Error('no database')), {}],
  [/must be a request listener/, () => ({}) as never, {}],
  [/return it instead/, ({ server }) => void server.on('request', () => {}), {}],
  [/port is undefined/, () => () => {}, { port: undefined }],
])('a failed start closes everything and rejects with %s', async (message, start, options) => {
  const hook = vi.fn();
  const service = run((context) => {
    context.onClose(hook);
    return start(context);
  }, options);
  await expect(service.running).rejects.toThrow(message);
  await service.store.closed;
  expect(hook).toHaveBeenCalledOnce();
  expect([service.listeners.size, (await service.context).server.listening]).toEqual([0, false]);
});

test('the vote goes first, then the handlers, the hooks in reverse order, and the store', async () => {
  const events: string[] = [];
  const untilSignal = (name: string) => (held: { signal: AbortSignal }) =>
    new Promise((_, reject) => {
      events.push('started');
      held.signal.onabort = () => {
        events.push(name);
        setImmediate(() => reject(held.signal.reason));
      };
    });
  const service = run(
    ({ store, onClose }) => {
      const stop = new AbortController();
      const leading = store.lead('a', untilSignal('leader'), { signal: stop.signal });
      void store.lock('b', untilSignal('holder'));
      onClose(() => store.lock('c', ({ signal }) => events.push(`first hook ${signal.aborted}`)));
      onClose(() => {
        stop.abort();
        return leading.catch(({ code }) => events.push(`second hook ${code}`));
      });
    },
    { drainMs: 10 },
  );
  Object.assign(service.store.core, { leavesCluster: true });
  vi.spyOn(service.store.core.client.backend, 'retire').mockImplementationOnce(
    () => void events.push('retired'),
  );
  await expect.poll(() => events).toEqual(['started', 'started']);
  service.emit('signal');
  service.emit('signal');
  expect(await service.exited).toBe(0);
  expect(events.slice(2)).toEqual([
    'retired',
    'leader',
    'holder',
    'second hook aborted',
    'first hook false',
  ]);
});

test('a call that waits for a lock does not start its handler beside the hooks', async () => {
  const [second, third] = [vi.fn(), vi.fn()];
  let outcomes!: Promise<PromiseSettledResult<unknown>[]>;
  const service = run(
    async ({ store, onClose }) => {
      await new Promise((held) => {
        const hold = ({ signal }: { signal: AbortSignal }) => {
          held(undefined);
          return once(signal, 'abort');
        };
        void store.lock('a', hold);
        void store.once('b', (run) => hold(run).then(() => run.signal.throwIfAborted()));
      });
      outcomes = Promise.allSettled([store.lock('a', second), store.once('b', third)]);
      onClose(() => outcomes);
    },
    { drainMs: 10 },
  );
  await service.running;
  service.emit('signal');
  expect(await service.exited).toBe(0);
  expect(await outcomes).toMatchObject([1, 2].map(() => ({ reason: { code: 'closing' } })));
  expect([second.mock.calls, third.mock.calls]).toEqual([[], []]);
});

test("a browser's unused connection does not hold up a hook that closes the server", async () => {
  const closeDatabase = vi.fn();
  const service = run(({ server, onClose }) => {
    onClose(closeDatabase);
    onClose(() => new Promise((closed) => server.close(closed)));
  });
  await service.running;
  const { server } = await service.context;
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  await once(server, 'connection');
  service.emit('signal');
  expect(await service.exited).toBe(0);
  expect(closeDatabase).toHaveBeenCalledOnce();
});

test('a connection that was accepted before the signal can still send its request', async () => {
  const service = run(({ store }) => async (_, response) => {
    response.end(String(await store.counter('visits').add()));
  });
  const { socket, signal } = await connected(service);
  service.emit('signal');
  await expect.poll(() => signal.aborted).toBe(true);
  socket.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n');
  expect(await text(socket)).toMatch(/^HTTP\/1.1 200.*\n1$/s);
  expect(await service.exited).toBe(0);
});

async function connected(service: ReturnType<typeof run>) {
  await service.running;
  const { server, signal } = await service.context;
  const socket = connect((server.address() as AddressInfo).port, '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  const [accepted] = await once(server, 'connection');
  return { server, socket, accepted, signal };
}

test('a response that has ended is sent in full, even if the application closes the server', async () => {
  const size = 30_000_000;
  const service = run(({ server, signal }) => {
    signal.onabort = () => server.close();
    return (_, response) => response.end(Buffer.alloc(size));
  });
  const { server, socket } = await connected(service);
  socket.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n');
  await once(socket, 'readable');
  service.emit('signal');
  await expect.poll(() => server.listening).toBe(false);
  const received = await text(socket);
  expect(received).toMatch(/^keep-alive: timeout=72\r$/im);
  expect(received.length).toBeGreaterThan(size);
  expect(await service.exited).toBe(0);
});

test('a request that is half received at the signal is answered', async () => {
  const service = run(() => (_, response) => response.end('done'));
  const { socket, accepted, signal } = await connected(service);
  socket.write('GET / HTTP/1.1\r\n');
  await expect.poll(() => accepted.bytesRead).toBeGreaterThan(0);
  service.emit('signal');
  // The signal fires after the idle connections have been closed.
  await expect.poll(() => signal.aborted).toBe(true);
  socket.write('host: a\r\n\r\n');
  expect(await text(socket)).toMatch(/connection: close.*done$/s);
});

test('pipelined requests that are in flight at the signal are all answered', async () => {
  let entered = 0;
  const service = run(({ signal }) => async (_, response) => {
    entered++;
    await once(signal, 'abort');
    response.end('done');
  });
  const { socket } = await connected(service);
  socket.write('GET / HTTP/1.1\r\nhost: a\r\n\r\n'.repeat(3));
  await expect.poll(() => entered).toBe(3);
  service.emit('signal');
  expect((await text(socket)).match(/done/g)).toHaveLength(3);
  expect(await service.exited).toBe(0);
});

test('an upgraded connection is not waited for', async () => {
  const service = run(({ server }) => void server.on('upgrade', () => {}), { drainMs: Infinity });
  const { server, socket } = await connected(service);
  socket.write('GET / HTTP/1.1\r\nhost: a\r\nconnection: upgrade\r\nupgrade: a\r\n\r\n');
  await once(server, 'upgrade');
  service.emit('signal');
  expect(await service.exited).toBe(0);
});

test('serves on during shutdownDelayMs, but is not ready', async () => {
  const service = run(() => (_, response) => response.end(), { shutdownDelayMs: 600_000 });
  await service.running;
  service.emit('signal');
  expect(await Promise.all(paths.map(service.statusOf))).toEqual([200, 503, 200]);
  expect((await service.context).signal.aborted).toBe(false);
  await service.store.close();
  await service.exited;
});

test('shuts down once shutdownDelayMs has passed, which moves its deadlines', async () => {
  const service = run(() => {}, { shutdownDelayMs: 1_500, drainMs: 0, graceMs: 0 }, 1_000);
  await service.running;
  service.emit('signal');
  expect(await service.exited).toBe(0);
});

test('without a port, the callback may listen once it is ready', async () => {
  const start: StartService = async ({ server }) => {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return (_, response) => response.end();
  };
  const service = run(start, { port: undefined });
  await service.running;
  expect(await Promise.all(paths.map(service.statusOf))).toEqual([200, 200, 200]);
});

test('an uncaught error does not stop the shutdown, but fails it', async () => {
  const service = run(({ onClose }) => onClose(() => service.emit('uncaught')));
  await service.running;
  service.emit('signal');
  expect(await service.exited).toBe(1);
  await service.store.closed;
});

test('exits at its deadline if the store does not close', async () => {
  const service = run(() => {}, { drainMs: 0, graceMs: 0 }, 10);
  await service.running;
  const close = vi.spyOn(service.store, 'close').mockImplementation(forever);
  service.emit('signal');
  expect(await service.exited).toBe(1);
  close.mockRestore();
  await service.store.close();
});

test('the shutdown fits in 30 s, unless a longer drain or leave extends it', () => {
  const stated = [{}, { drainMs: 60_000 }, { leaveTimeoutMs: 60_000 }];
  expect(stated.map((each) => exitAfterMs(deadlinesOf(each)))).toEqual([29_000, 79_000, 79_000]);
  const cluster = { bucket: 'b', recover: 'manual', leaveTimeoutMs: 60_000 } as const;
  expect(serviceSettings({ store: { cluster } })).toMatchObject({
    store: { historyMs: 300_000 },
    deadlines: { leaveMs: 62_000 },
  });
});

test.each<[object, RegExp]>([
  [{ store: { cluster: { bucket: 'b' } } }, /`cluster.recover` is required/],
  [{}, /store is undefined/],
  [{ store, port: '' }, /port is ""/],
  [{ store, port: '8080x' }, /a port without a host/],
  [{ store, port: 'localhost:8080' }, /a port without a host/],
  [{ store, port: '70000' }, /port is 70000/],
  [{ store, shutdownDelayMs: Infinity }, /shutdownDelayMs is Infinity/],
  [{ store, drainMs: -1 }, /drainMs is -1/],
  [{ store, dataDir: 'a' }, /unknown option `dataDir`/],
])('rejects the options %j', (options, message) => {
  expect(() => serviceSettings(options as ServiceOptions)).toThrow(message);
});
