/** Clients of a cluster that uses mutual TLS. */
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { type ConnectOptions, connect, readAccess } from '../../src/client.ts';
import { type Logger, openMember, type TestCluster, testCluster } from '../../src/index.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { counters } from '../machine/named-counters.ts';
import { until } from '../processes/waiting.ts';

const pem = (name: string): string =>
  readFileSync(new URL(`../ports/certificates/${name}.pem`, import.meta.url), 'utf8');

const silent: Logger = {
  debug() {},
  info() {},
  warn() {},
  error() {},
  child: () => silent,
};

const credentials = (name: string, authority = 'authority') => ({
  certificate: pem(name),
  key: pem(`${name}-key`),
  authorities: [pem(authority)],
});
const tlsOf = (given: ReturnType<typeof credentials>) =>
  ({ credentials: given, dialedName: 'host' }) as const;

const ends: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function cluster(): Promise<TestCluster> {
  const opened = await testCluster({
    members: 1,
    options: { logger: silent, tls: tlsOf(credentials('server')) },
  });
  ends.push(() => opened.close());
  await opened.group('counters', counters);
  return opened;
}

function clientOf(
  { members }: TestCluster,
  access: Pick<ConnectOptions, 'secret' | 'tls' | 'logger'>,
) {
  const { host, port } = members[0]!.address;
  const endpoints = [`${host}:${port}`];
  const client = connect({ endpoints, machines: { counters }, logger: silent, ...access });
  ends.push(() => client.close());
  return client;
}

test('a client with a trusted certificate connects, also when it is loaded from files', async () => {
  const solo = await cluster();
  const client = clientOf(solo, { tls: tlsOf(credentials('renewed')) });
  expect(await client.counters.commands.inc('a')).toBe(1);
  expect(await client.counters.queries.get('a')).toBe(1);
  const directory = await temporaryDirectory();
  ends.push(() => directory.remove());
  const file = (name: string): string => {
    const at = path.join(directory.path, name);
    writeFileSync(at, pem(name));
    return at;
  };
  const files = {
    caFile: file('authority'),
    certFile: file('renewed'),
    keyFile: file('renewed-key'),
  };
  const other = clientOf(solo, await readAccess(files));
  expect(await other.counters.commands.inc('a')).toBe(2);
  await expect(readAccess({ caFile: `${files.caFile}x` })).rejects.toMatchObject({
    code: 'file-not-found',
  });
  // An empty secret file must not be accepted as a secret.
  const secretFile = path.join(directory.path, 'secret');
  writeFileSync(secretFile, '\ufeff\r\n');
  const access = await readAccess({ secretFile });
  expect(() => clientOf(solo, access)).toThrow('it is empty');
});

test('rejects untrusted certificates on either side, and clients without TLS', async () => {
  const solo = await cluster();
  // A client retries until its timeout before it reports the cause, so the cases run concurrently.
  const asks = (options: Parameters<typeof clientOf>[1]): Promise<unknown> =>
    clientOf(solo, options).counters.commands.inc('a', { timeoutMs: 5_000 });
  await Promise.all([
    // The authority that the client trusts did not sign the member's certificate.
    until('an attempt that ends before its own timeout', async () => {
      const call = asks({ tls: tlsOf(credentials('client', 'foreign')) });
      const error = await call.catch((thrown: unknown) => thrown);
      // A pause of the process can end the last attempt before its handshake fails.
      const { code, cause } = Object(error) as { code?: string; cause?: { code: string } };
      if (code === 'timeout' && (cause?.code ?? 'timeout') === 'timeout') return false;
      expect(error).toSatisfy(causedBy('tls-failed'));
      return true;
    }),
    // The member's authority did not sign the client's certificate.
    expect(asks({ tls: tlsOf(credentials('foreign')) })).rejects.toThrow(),
    expect(asks({ tls: tlsOf(credentials('expired')) })).rejects.toThrow(),
    // This certificate is trusted, but was issued for a host that is not a member.
    expect(asks({ tls: tlsOf(credentials('client')) })).rejects.toMatchObject({
      message: expect.stringContaining('does not belong to a cluster member'),
    }),
    expect(asks({})).rejects.toThrow(),
  ]);
  const right = clientOf(solo, { tls: tlsOf(credentials('renewed')) });
  expect(await right.counters.queries.get('a')).toBe(0);
});

test('clients and members reject malformed credentials instead of ignoring them', async () => {
  const tls = credentials('server') as unknown as NonNullable<ConnectOptions['tls']>;
  const refusal = { code: 'invalid-config', message: expect.stringContaining('credentials') };
  const endpoints = ['127.0.0.1:1'];
  expect(() => connect({ endpoints, machines: { counters }, tls })).toThrow(
    expect.objectContaining(refusal),
  );
  const directory = await temporaryDirectory();
  ends.push(() => directory.remove());
  const member = openMember({ name: 'a', dataDir: directory.path, listen: '127.0.0.1:0', tls });
  await expect(member).rejects.toMatchObject(refusal);
});

/** Whether an error or one of its causes has this code. */
function causedBy(code: string): (error: unknown) => boolean {
  return (error) => {
    for (let each = error as { code?: unknown; cause?: unknown } | undefined; each !== undefined;) {
      if (each.code === code) return true;
      each = each.cause as typeof each;
    }
    return false;
  };
}
