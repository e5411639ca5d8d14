/** TLS at the port level: which peers are accepted or rejected, and certificate renewal. */

import fs from 'node:fs';
import net from 'node:net';
import tls from 'node:tls';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { act, ask, untilReal } from '../../../test/ports/harness.ts';
import { type Heard, hear } from '../../../test/ports/streams-suite.ts';
import { patienceMs } from '../../../test/processes/waiting.ts';
import { QuorateError } from '../../base/errors.ts';
import type { ConnectTls, Credentials, Listener, ListenerTls } from '../../ports/streams.ts';
import { NodeStreams } from '../net/node-streams.ts';
import { contextOptions } from './tls-options.ts';

const world = { until: untilReal };
const pem = (name: string): string =>
  fs.readFileSync(new URL(`../../../test/ports/certificates/${name}.pem`, import.meta.url), 'utf8');
const authorities = [pem('authority')];
const identity = (name: string): Credentials => ({
  certificate: pem(name),
  key: pem(`${name}-key`),
  authorities,
});
const bytes = (text: string): Uint8Array => new TextEncoder().encode(text);

describe('TLS on Node', () => {
  const streams = new NodeStreams();
  let listener: Listener;
  let accepted: Heard[];
  let refused: QuorateError[];
  let heard: Heard[];
  beforeEach(() => {
    accepted = [];
    refused = [];
    heard = [];
  });
  afterEach(async () => {
    for (const { stream } of [...heard, ...accepted]) stream.destroy();
    await act(world, (done) => listener.close(done));
  });

  async function listen(
    wanted: Partial<ListenerTls> = {},
    handshakeTimeoutMs = patienceMs,
    alsoPlain = false,
  ) {
    const options = {
      address: { host: '127.0.0.1', port: 0 },
      tls: { credentials: identity('server'), clientCertificate: 'required' as const, ...wanted },
      handshakeTimeoutMs,
      alsoPlain,
    };
    const events = {
      accepted: (stream: Heard['stream']) => {
        const from = hear(stream);
        accepted.push(from);
        from.stream.write([bytes('welcome')]);
      },
      refused: (error: QuorateError) => refused.push(error),
    };
    listener = await ask<Listener>(world, (answer) => streams.listen(options, events, answer));
  }

  /** The outcome of an attempt: `welcome`, or an error code from either side. */
  async function attempt(wanted: ConnectTls): Promise<string> {
    const outcomes: string[] = [];
    let own: Heard | undefined;
    const options = { address: listener.address, tls: wanted, timeoutMs: patienceMs };
    streams.connect(options, (answer) => {
      if (answer instanceof QuorateError) {
        outcomes.push(answer.code);
        return;
      }
      own = hear(answer);
      heard.push(own);
    });
    const before = refused.length;
    // In TLS 1.3 a client learns of its rejection only after its handshake. If the client rejects
    // the server, the listener may see the error first.
    await world.until(() => {
      if (own?.text === 'welcome') outcomes.push('welcome');
      if (own !== undefined && refused.length > before)
        outcomes.push(`refused: ${refused.at(-1)!.code}`);
      return outcomes.length > 0;
    });
    return outcomes[0]!;
  }

  test("reports the peer's identity and the negotiated protocol to each side", async () => {
    await listen({ protocols: ['h2', 'http/1.1'] });
    const outcome = await attempt({
      credentials: identity('client'),
      serverName: 'a.example',
      protocols: ['quorate', 'http/1.1'],
    });
    expect(outcome).toBe('welcome');
    expect(heard[0]!.stream.protocol).toBe('http/1.1');
    expect(accepted[0]!.stream.protocol).toBe('http/1.1');
    expect(heard[0]!.stream.certificate).toMatchObject({
      commonName: 'server',
      names: ['localhost', 'a.example'],
      addresses: ['127.0.0.1'],
      usages: ['1.3.6.1.5.5.7.3.1', '1.3.6.1.5.5.7.3.2'],
    });
    expect(accepted[0]!.stream.certificate).toMatchObject({
      commonName: 'client',
      names: ['client.example'],
      addresses: ['10.1.2.3'],
      usages: ['1.3.6.1.5.5.7.3.2'],
    });
    expect(accepted[0]!.stream.certificate?.fingerprint).toMatch(/^([0-9A-F]{2}:){31}[0-9A-F]{2}$/);
  });

  test('a client without a certificate is accepted only if none is required', async () => {
    await listen();
    expect(await attempt({ credentials: { authorities } })).toBe('refused: tls-failed');
    await act(world, (done) => listener.close(done));
    await listen({ clientCertificate: 'none' });
    expect(await attempt({ credentials: { authorities } })).toBe('welcome');
    expect(accepted[0]!.stream.certificate).toBeNull();
  });

  test.each(['foreign', 'expired', 'revoked'])(
    'a client is rejected if its certificate is of the kind "%s"',
    async (name) => {
      const credentials = { ...identity('server'), revocationLists: [pem('revoked-list')] };
      await listen({ credentials });
      expect(await attempt({ credentials: identity(name) })).toBe('refused: tls-failed');
      expect(refused[0]!.message).toMatch(/certificate is rejected \((CERT|UNABLE|SELF)_/);
      expect(await attempt({ credentials: identity('client') })).toBe('welcome');
      expect(accepted.length).toBe(1);
    },
  );

  test('every revocation list of a PEM text applies', async () => {
    const lists = [pem('revoked-none'), pem('revoked-list')];
    const revocationLists = [`# two lists\n${lists.join('')}`];
    expect(contextOptions({ revocationLists }).crl).toEqual(lists);
    await listen({ credentials: { ...identity('server'), revocationLists } });
    expect(await attempt({ credentials: identity('client') })).toBe('welcome');
  });

  test.each(['foreign', 'expired', 'revoked', 'elsewhere'])(
    'a client rejects a server whose certificate is of the kind "%s"',
    async (name) => {
      await listen({ credentials: identity(name) });
      const credentials = { ...identity('client'), revocationLists: [pem('revoked-list')] };
      expect(await attempt({ credentials })).toBe('tls-failed');
      expect(accepted.length).toBe(0);
    },
  );

  test('a server with the wrong name or address is rejected', async () => {
    await listen();
    const credentials = identity('client');
    expect(await attempt({ credentials, serverName: 'b.example' })).toBe('tls-failed');
    expect(await attempt({ credentials, serverName: '10.9.9.9' })).toBe('tls-failed');
    expect(await attempt({ credentials, serverName: '127.0.0.1' })).toBe('welcome');
  });

  test('a client-only certificate cannot be used by a server', async () => {
    await listen({ credentials: identity('client') });
    const tried = { credentials: identity('server'), serverName: 'client.example' };
    expect(await attempt(tried)).toBe('tls-failed');
  });

  test('new credentials and revocations apply from the next handshake', async () => {
    const lists = { revocationLists: [pem('revoked-none')] };
    await listen({ credentials: { ...identity('server'), ...lists } });
    const leaver = { credentials: identity('revoked') };
    expect(await attempt(leaver)).toBe('welcome');
    listener.reload({ ...identity('renewed'), revocationLists: [pem('revoked-list')] });
    expect(await attempt(leaver)).toBe('refused: tls-failed');
    expect(await attempt({ credentials: identity('client') })).toBe('welcome');
    expect(heard.at(-1)!.stream.certificate?.commonName).toBe('renewed');
    heard[0]!.stream.write([bytes('old connections live on')]);
    await world.until(() => accepted[0]!.text !== '');
    const unusable = (): void => listener.reload({ certificate: 'nonsense', key: 'nonsense' });
    expect(unusable).toThrow(QuorateError);
    expect(await attempt({ credentials: identity('client') })).toBe('welcome');
  });

  test.each(['TLSv1.2', 'TLSv1.3'] as const)(
    'a session of %s is never resumed, so that a revoked client cannot come back with it',
    async (maxVersion) => {
      await listen();
      const { certificate: cert, key } = identity('client');
      const connectOnce = async (resumed?: Buffer): Promise<[boolean, Buffer]> => {
        const more = resumed === undefined ? {} : { session: resumed };
        const trust = { cert, key, ca: authorities, maxVersion };
        const socket = tls.connect({ ...listener.address, ...trust, ...more });
        let session: Buffer | undefined;
        let welcomed = false;
        socket.on('session', (given: Buffer) => {
          session = given;
        });
        socket.on('data', () => {
          welcomed = true;
        });
        await world.until(() => welcomed && session !== undefined);
        const reused = socket.isSessionReused();
        socket.destroy();
        return [reused, session!];
      };
      const [, session] = await connectOnce();
      const [reused] = await connectOnce(session);
      expect(reused).toBe(false);
    },
  );

  test('old versions are rejected', async () => {
    await listen({ clientCertificate: 'none' });
    const failed = await new Promise<string>((resolve) => {
      const socket = tls.connect({
        ...listener.address,
        ca: authorities,
        minVersion: 'TLSv1',
        maxVersion: 'TLSv1.1',
        ciphers: 'DEFAULT@SECLEVEL=0',
      });
      socket.on('secureConnect', () => resolve('connected'));
      socket.on('error', () => resolve('refused'));
    });
    expect(failed).toBe('refused');
    await world.until(() => refused.length === 1);
  });

  test('a client that never finishes its handshake is disconnected', async () => {
    await listen({}, 50);
    const socket = net.connect(listener.address.port, listener.address.host);
    socket.on('error', () => {});
    let closed = false;
    socket.on('close', () => {
      closed = true;
    });
    await world.until(() => closed);
    expect(refused).toMatchObject([{ code: 'handshake-timeout' }]);
  });

  test.each([false, true])(
    'closing ends handshakes, but no accepted connection (alsoPlain: %s)',
    async (alsoPlain) => {
      await listen({}, 10 * patienceMs, alsoPlain);
      const pending = ['', '\x16'].map((sent) => {
        const socket = net.connect(listener.address.port, listener.address.host);
        socket.on('error', () => socket.destroy()).write(sent);
        return socket;
      });
      expect(await attempt({ credentials: identity('client') })).toBe('welcome');
      await act(world, (done) => listener.close(done));
      await listen();
      await world.until(() => pending.every(({ closed }) => closed));
      accepted[0]!.stream.write([bytes('!')]);
      await world.until(() => heard[0]!.text === 'welcome!');
      expect(refused).toEqual([]);
    },
  );

  test('plaintext is rejected', async () => {
    await listen();
    const socket = net.connect(listener.address.port, listener.address.host);
    socket.on('error', () => {});
    socket.write('GET / HTTP/1.1\r\n\r\n');
    await world.until(() => refused.length === 1);
    socket.destroy();
    expect(refused).toMatchObject([{ code: 'tls-failed' }]);
  });

  test('invalid credentials fail before anything is sent', async () => {
    const credentials = { certificate: 'nonsense', key: 'nonsense' };
    await listen();
    expect(await attempt({ credentials })).toBe('tls-failed');
    const answers: string[] = [];
    const options = {
      address: { host: '127.0.0.1', port: 0 },
      tls: { credentials, clientCertificate: 'none' as const },
    };
    streams.listen(options, { accepted: () => {} }, (answer) => {
      answers.push(answer instanceof QuorateError ? answer.code : 'listening');
    });
    await world.until(() => answers.length > 0);
    expect(answers).toEqual(['tls-failed']);
  });

  test('the error identifies the invalid part of the credentials', async () => {
    await listen();
    const own = identity('server');
    const [authority] = authorities;
    const broken: readonly [string, Credentials][] = [
      ['certificate', { ...own, certificate: own.key! }],
      ['key', { ...own, key: own.certificate! }],
      ['pair', { ...own, key: identity('client').key! }],
      ['authorities', { ...own, authorities: [authority!, 'nonsense'] }],
      ['revocationLists', { ...own, revocationLists: ['nonsense'] }],
    ];
    for (const [part, credentials] of broken) {
      const failure = expect.objectContaining({ details: expect.objectContaining({ part }) });
      expect(() => listener.reload(credentials)).toThrow(failure);
    }
  });

  test.each<[string, Partial<ListenerTls>]>([
    ['needs a certificate', { credentials: { authorities } }],
    ['no trusted CA', { credentials: { ...identity('server'), authorities: [] } }],
    ['no readable certificate', { credentials: { ...identity('server'), authorities: ['\n'] } }],
  ])('rejects an insecure listener setup: %s', async (why, wanted) => {
    await listen();
    const options = {
      address: { host: '127.0.0.1', port: 0 },
      tls: { credentials: identity('server'), clientCertificate: 'required' as const, ...wanted },
    };
    const answer = await new Promise((resolve) =>
      streams.listen(options, { accepted: () => {} }, resolve),
    );
    expect(answer).toMatchObject({ code: 'tls-failed', message: expect.stringContaining(why) });
    // A partly written file must not replace a complete one.
    expect(() => listener.reload(options.tls.credentials)).toThrow(why);
    expect(await attempt({ credentials: identity('client') })).toBe('welcome');
  });
});
