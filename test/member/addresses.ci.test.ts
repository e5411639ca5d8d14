/** The listen and advertised addresses of members. */
import { mkdir } from 'node:fs/promises';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { afterEach, describe, expect, test } from 'vitest';
import { type Member, type MemberOptions, openMember } from '../../src/index.ts';
import { advertisedAddress } from '../../src/member/cluster/advertised.ts';
import { temporaryDirectory } from '../../src/platform/files/temporary-directory.ts';
import { type Logger, silentLogger } from '../../src/ports/logger.ts';
import { freePorts } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { until } from '../processes/waiting.ts';
import { bytes, Journal } from './journal.ts';

const settings = { log: { segmentBytes: 2 ** 22, reserveBytes: 0, spareSegmentsMax: 0 } };
const quick = { tickMs: 20, logger: silentLogger, settings } satisfies Partial<MemberOptions>;

const ends: (() => Promise<unknown>)[] = [];
afterEach(async () => {
  for (const end of ends.splice(0).reverse()) await end();
});

async function folder(): Promise<string> {
  const directory = await temporaryDirectory();
  ends.push(() => directory.remove());
  return directory.path;
}

async function open(options: MemberOptions): Promise<Member> {
  const member = await openMember({ ...quick, ...options });
  ends.push(() => member.close());
  return member;
}

const addressOf = (member: Member, name: string): string | undefined =>
  member.members().find((each) => each.name === name)?.address;

describe('a member that listens on all addresses', () => {
  const own = [
    { network: 'docker0', host: '172.17.0.1' },
    { network: 'eth0', host: 'fd00::5' },
    { network: 'eth0', host: '10.0.0.5' },
  ];
  const about = (host: string, ownAddresses = own, stated?: string): string =>
    advertisedAddress({
      stated,
      listening: { host, port: 7001 },
      logger: silentLogger,
      ownAddresses: () => ownAddresses,
    });

  test('advertises an address that peers can reach', () => {
    expect(about('0.0.0.0')).toBe('10.0.0.5:7001');
    expect(about('::')).toBe('10.0.0.5:7001');
    expect(about('::', own.slice(0, 2))).toBe('[fd00::5]:7001');
    expect(about('0.0.0.0', own.slice(0, 1))).toBe('172.17.0.1:7001');
    expect(about('0.0.0.0', [])).toBe('127.0.0.1:7001');
    expect(about('0.0.0.0', own, '0.0.0.0:7009')).toBe('10.0.0.5:7009');
    expect(about('0.0.0.0', own, 'a.example:7002')).toBe('a.example:7002');
    expect(about('::1')).toBe('[::1]:7001');
  });

  test('can be joined at its advertised address', async () => {
    const dir = await folder();
    const a = await open({
      name: 'a',
      dataDir: `${dir}/a`,
      listen: '0.0.0.0:0',
      allowInsecure: true,
    });
    await until('its address', () => addressOf(a, 'a') !== undefined);
    expect(addressOf(a, 'a')).not.toContain('0.0.0.0');
    const b = await open({ name: 'b', dataDir: `${dir}/b`, join: [addressOf(a, 'a')!] });
    const inTime = { timeoutMs: 60_000 };
    const [group] = await Promise.all([b, a].map((each) => each.group('j', new Journal(), inTime)));
    expect(await group!.propose(bytes('found'), inTime)).toBe(1);
  });
});

test('members connect over IPv6', async (context) => {
  const dir = await folder();
  let a: Member;
  try {
    a = await open({ name: 'a', dataDir: `${dir}/a`, listen: '[::1]:0' });
  } catch {
    context.skip(true, 'needs IPv6 on the loopback interface');
    return;
  }
  const join = [`[::1]:${a.address.port}`];
  const b = await open({ name: 'b', dataDir: `${dir}/b`, listen: '[::1]:0', join });
  await until('b to vote', () => a.members().every(({ role }) => role === 'voter'));
  expect(addressOf(a, 'b')).toBe(`[::1]:${b.address.port}`);
});

test('a joining member logs the `join` address that it cannot reach', async () => {
  const [port] = await freePorts(1);
  const said: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    warn: (_facts: unknown, message?: string) => void said.push(message ?? ''),
    child: () => logger,
  };
  const controller = new AbortController();
  const join = [`127.0.0.1:${port}`];
  const { signal } = controller;
  const opening = open({ name: 'a', dataDir: await folder(), join, logger, signal });
  await until('the line', () =>
    said.some((line) => line.includes(`${join[0]} (not listening yet)`)),
  );
  controller.abort();
  await expect(opening).rejects.toMatchObject({ code: 'closing' });
});

test('node:cluster workers can be members', async () => {
  const dir = await folder();
  const names = ['a', 'b', 'c'];
  const ports = await freePorts(3);
  await Promise.all(names.map((name) => mkdir(path.join(dir, name))));
  const peers = names.map((name, i) => `${name}=127.0.0.1:${ports[i]}`).join(',');
  const script = fileURLToPath(new URL('./clustered-members.mjs', import.meta.url));
  const program = new Program('workers', script, [peers, dir]);
  ends.push(() => program.end('SIGTERM'));
  await until('all to count', () =>
    names.every((name) => program.log.includes(`${name} counted `)),
  );
  await until('the last to count 3', () => program.log.includes('counted 3'));
});
