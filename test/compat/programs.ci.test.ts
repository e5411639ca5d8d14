/** Programs and settings that ran on 0.1 still start, while newer clusters keep the stricter checks. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, type TestContext, test } from 'vitest';
import { connect } from '../../src/client.ts';
import { machine, openMember } from '../../src/index.ts';
import { type Logger, silentLogger } from '../../src/ports/logger.ts';
import { openServer, readServerSettings } from '../../src/server.ts';
import { freePorts } from '../processes/ports.ts';
import { Program } from '../processes/program.ts';
import { latestRelease, type Release, releasedCheckout, runNode } from './released.ts';

/** The machine of counter.mjs, without its `ping` command. */
const counter = machine({ state: { n: 0 }, commands: { inc: (state) => ++state.n } });

function setUp() {
  const dataDir = mkdtempSync(path.join(tmpdir(), 'quorate-programs-'));
  onTestFinished(() => rmSync(dataDir, { recursive: true, force: true }));
  const warnings: string[] = [];
  const logger: Logger = {
    ...silentLogger,
    warn: (_, text) => void warnings.push(text),
    child: () => logger,
  };
  return { dataDir, warnings, logger };
}

async function writtenBy(context: TestContext, release: Release, more: object = {}) {
  const { dataDir, warnings, logger } = setUp();
  const options = { name: 'a', dataDir, requestTimeoutMs: 60_000, ...more };
  const script = fileURLToPath(new URL('./counter.mjs', import.meta.url));
  await runNode([script, await releasedCheckout(context, release), JSON.stringify(options)]);
  const open = async (changed: object = {}) => {
    const member = await openMember({ ...options, logger, ...changed });
    onTestFinished(() => member.close());
    return member;
  };
  return { open, warnings, logger };
}

test('a 0.1 data directory with an empty secret opens with a real one, despite a logged command that the machine no longer defines', async (context) => {
  const { open, warnings, logger } = await writtenBy(context, 'b2e5ee1', { secret: '', tls: {} });
  for (const expected of [2, 3]) {
    warnings.length = 0;
    const member = await open({ secret: 'shared', tls: undefined });
    await (await member.group('counter', counter)).readIndex();
    expect(warnings.filter((warning) => warning.includes('the command `ping`'))).toHaveLength(1);
    const endpoints = [`127.0.0.1:${member.address.port}`];
    const client = connect({
      endpoints,
      secret: 'shared',
      logger,
      machines: { counter },
      requestTimeoutMs: 60_000,
    });
    onTestFinished(() => client.close());
    expect(await client.counter.commands.inc()).toBe(expected);
    await member.close();
  }
});

test('a member with `secret: [new, old]` joins a member of an earlier release that has only the old secret', async (context) => {
  const checkout = await releasedCheckout(context, latestRelease);
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`;
  const options = { name: 'a', dataDir: setUp().dataDir, listen, secret: 'old' };
  const args = [checkout, '1', JSON.stringify(options)];
  const released = new Program('a', 'test/compat/member.mjs', args);
  onTestFinished(async () => void (await released.end('SIGKILL')));
  await released.ready();
  const { dataDir, logger } = setUp();
  const secret = ['new', 'old'];
  const member = await openMember({ name: 'b', dataDir, logger, secret, join: [listen] });
  onTestFinished(() => member.close());
  await member.joined;
  expect(member.members().map(({ name }) => name)).toEqual(['a', 'b']);
});

test('a data directory newer than 0.1 rejects a machine that no longer defines a logged command', async (context) => {
  const { open } = await writtenBy(context, '350120c', { secret: 'shared' });
  const read = (await open()).group('counter', counter).then((group) => group.readIndex());
  await expect(read).rejects.toMatchObject({ code: 'wrong-machine' });
});

test.each([
  ['--auto-tls'],
  ['--cert-file=missing', '--key-file=missing'],
  ['--trusted-ca-file=missing', '--client-cert-auth'],
  ['--peer-trusted-ca-file=missing'],
])('a server with %s and only http URLs starts with a warning', async (...flags) => {
  const { dataDir, warnings, logger } = setUp();
  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const args = [
    ...flags,
    `--data-dir=${dataDir}`,
    `--listen-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
  ];
  const serve = async (...more: string[]) =>
    (await openServer(await readServerSettings([...args, ...more]), { logger })).close();
  await serve();
  expect(warnings).toContainEqual(expect.stringContaining('https'));
  await expect(serve('--strict-security')).rejects.toThrow(/cert/);
});
