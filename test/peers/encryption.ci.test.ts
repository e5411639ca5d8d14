/** With a secret, nothing between two processes can read their traffic, or make them talk in plain text. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import net from 'node:net';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import tls from 'node:tls';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../src/client.ts';
import { decodeHello, encodeHello, magic } from '../../src/engine/peers/hello.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { silentLogger as logger } from '../../src/ports/logger.ts';
import { connectStore, openStore } from '../../src/store.ts';
import { releasedCheckout } from '../compat/released.ts';
import { freePort } from '../processes/ports.ts';
import { patienceMs, patientStore, until } from '../processes/waiting.ts';
import { framesIn, helloOf, say } from './scripted-handshake.ts';

const secret = 'shared';
const current = { connect, connectStore, openStore };

async function member(options: object = {}, build = current) {
  const directory = await temporaryDirectory();
  onTestFinished(() => directory.remove());
  const port = await freePort();
  const listen = `127.0.0.1:${port}`;
  const given = { name: 'a', dataDir: directory.path, listen, secret, logger, ...patientStore };
  const store = await build.openStore({ ...given, ...options });
  onTestFinished(() => store.close());
  return { store, port };
}

function client(address: string, secrets: string | string[] = secret, build = current) {
  const connection = build.connect({ endpoints: [address], secret: secrets, logger });
  const store = build.connectStore({ client: connection, logger, timeoutMs: patienceMs });
  onTestFinished(() => store.close());
  return store;
}

type Join = (near: net.Socket, far: net.Socket) => unknown;
const pipe: Join = (near, far) => near.pipe(far).pipe(near);

/** Stands for the network on the way to a port, and records what crosses it. */
async function relay(port: number, join = pipe) {
  const [chunks, sockets] = [[] as Buffer[], [] as net.Socket[]];
  const server = net.createServer((near) => {
    const far = net.connect(port, '127.0.0.1');
    sockets.push(near, far);
    for (const socket of [near, far]) socket.on('error', () => {});
    if (join === pipe)
      for (const each of [near, far]) each.on('data', (chunk: Buffer) => chunks.push(chunk));
    join(near, far);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  const address = `127.0.0.1:${(server.address() as net.AddressInfo).port}`;
  return { address, seen: () => Buffer.concat(chunks) };
}

const next = async (socket: net.Socket): Promise<Buffer> => (await once(socket, 'data'))[0];

test('hides the values of a client, also one that has to try its second secret', async () => {
  const { address, seen } = await relay((await member()).port);
  const store = client(address, ['next', secret]);
  const value = 'reset code '.repeat(50_000);
  await store.put('key', value);
  expect(await store.get('key')).toBe(value);
  expect(seen().length).toBeGreaterThan(2 * value.length);
  expect(seen().includes('reset code')).toBe(false);
});

test('hides the log between members', async () => {
  const ports = [await freePort(), await freePort()];
  const relays = await Promise.all(ports.map((port) => relay(port)));
  const peers = relays.map(({ address }, at) => ({ name: `m${at}`, address }));
  const [a, b] = await Promise.all(
    peers.map(({ name }, at) => member({ name, peers, listen: `127.0.0.1:${ports[at]}` })),
  );
  await a!.store.put('key', 'reset code '.repeat(1_000));
  expect(await b!.store.get('key')).toContain('reset code');
  const seen = Buffer.concat(relays.map((each) => each.seen()));
  expect([seen.length > 11_000, seen.includes('reset code')]).toEqual([true, false]);
});

const withoutOffer = (bytes: Uint8Array) => {
  const { type, meta } = framesIn(bytes)[0]!;
  return [type, encodeHello({ ...decodeHello(meta), encrypts: false })] as const;
};
const pem = (name: string) =>
  readFileSync(new URL(`../ports/certificates/${name}.pem`, import.meta.url));

test.for<[string, Join]>([
  [
    'removes both offers to encrypt',
    async (near, far) => {
      far.write(say(magic, withoutOffer((await next(near)).subarray(magic.length))));
      near.write(say(withoutOffer(await next(far))));
      pipe(near, far);
    },
  ],
  [
    'ends TLS with its own certificate',
    async (near, far) => {
      far.write(await next(near));
      near.write(await next(far));
      const secureContext = tls.createSecureContext({
        cert: pem('server'),
        key: pem('server-key'),
      });
      const server = new tls.TLSSocket(near, { isServer: true, secureContext });
      const dialer = tls.connect({ socket: far, rejectUnauthorized: false });
      for (const socket of [server, dialer]) socket.on('error', () => {});
      pipe(server, dialer);
    },
  ],
])('rejects a relay that %s', async ([how, join]) => {
  const { store, port } = await member();
  const { address } = await relay(port, join);
  const code = how.startsWith('removes both') ? 'version-mismatch' : 'wrong-secret';
  await expect(client(address).put('key', 'value')).rejects.toMatchObject({ code });
  expect(await store.get('key')).toBeUndefined();
});

test('a member that is slow to set up TLS still counts as live', async () => {
  const { address } = await relay((await member()).port, async (near, far) => {
    far.write(await next(near));
    near.write(await next(far));
    near.pause();
    await sleep(2_200);
    pipe(near, far);
  });
  const connection = connect({ endpoints: [address], secret, logger });
  onTestFinished(() => connection.close());
  expect(await connection.findLive(2_000)).toBe(true);
});

test('rejects plain text that follows an offer to encrypt', async () => {
  const lines: string[] = [];
  const note = (facts: object) =>
    void lines.push(`${Object(facts).err?.message} ${JSON.stringify(facts)}`);
  const noting = { ...logger, debug: note, info: note, warn: note, child: () => noting };
  const socket = net.connect((await member({ logger: noting })).port, '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  const hello = helloOf({ clusterId: 0, member: 0, to: 0, secret: true, encrypts: true });
  socket.resume().write(say(magic, ['hello', hello], ['proof', new Uint8Array(32)]));
  await once(socket, 'end');
  await until('the reason', () => lines.some((line) => line.includes('agreed on TLS')));
});

test('a peer that offers no encryption is rejected, before it is sent any value', async (context) => {
  const checkout = await releasedCheckout(context, '5f9d711c');
  const load = (name: string) =>
    import(pathToFileURL(path.join(checkout, `dist/src/${name}.js`)).href);
  const released = { ...(await load('client')), ...(await load('store')) };
  for (const [listener, dialer] of [
    [current, released],
    [released, current],
  ]) {
    const { address, seen } = await relay((await member({}, listener)).port);
    const putting = client(address, secret, dialer).put('key', 'reset code', { timeoutMs: 2_000 });
    await expect(putting).rejects.toThrow();
    expect([seen().length > 0, seen().includes('reset code')]).toEqual([true, false]);
  }
});
