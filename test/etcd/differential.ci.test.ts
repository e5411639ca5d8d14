/** Sends generated programs to etcd 3.7 and to Quorate, and expects the same responses and events. */

import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { sized } from '../soak/sized.ts';
import { CertificateFolder } from './certificates.ts';
import { different, stricter } from './differential/known.ts';
import { Run } from './differential/run.ts';
import { Side } from './differential/side.ts';
import { EtcdProcess, etcd37, newDirectory } from './etcd-process.ts';
import { startServer } from './in-process-server.ts';

/** The gateway takes no login by certificate. */
const setups = [
  ['gateway', 'none'],
  ['grpc', 'none'],
  ['grpc', 'simple'],
  ['grpc', 'jwt'],
  ['grpc', 'certificate'],
  ['gateway', 'simple'],
  ['gateway', 'jwt'],
] as const;
const programs = Array.from({ length: sized({ short: setups.length, full: 200 }) }, (_, at) => {
  const [via, login] = setups[(at + 1) % setups.length]!;
  return { seed: at + 1, via, login };
});

test.each(programs)('seed $seed, over $via with login $login', async ({ seed, via, login }) => {
  const directory = newDirectory();
  const certificates = new CertificateFolder(directory).issue('ca', { isAuthority: true });
  for (const name of ['server', 'root', 'ann', 'bob', 'x']) certificates.issue(name, { by: 'ca' });
  writeFileSync(join(directory, 'secret'), 'the key of these tokens');
  const flags = {
    none: [],
    simple: ['--auth-token-ttl=3600'],
    jwt: [`--auth-token=jwt,sign-method=HS256,priv-key=${join(directory, 'secret')},ttl=1h`],
    certificate: certificates.serverFlags('ca'),
  }[login];
  const quick = [
    '--bcrypt-cost=4',
    '--unsafe-no-fsync',
    '--heartbeat-interval=20',
    '--election-timeout=200',
  ];
  const etcd = await EtcdProcess.start(directory, [...flags, ...quick], await etcd37('server'));
  onTestFinished(() => etcd.stop());
  const own = await startServer([...flags, '--log-level=error']);
  onTestFinished(() => own.stop());
  const scheme = login === 'certificate' ? 'https' : 'http';
  const sides = [etcd, own].map(({ endpoint }) => new Side(`${scheme}://${endpoint}`, via));
  onTestFinished(() => {
    for (const side of sides) side.close();
  });

  const tls = (user: string) => (scheme === 'https' ? certificates.client(user, 'ca') : undefined);
  const run = new Run(sides as [Side, Side], { seed, steps: 400, login, tls });
  await run.play();
  // The run must have compared something.
  expect(run.counts.answered).toBeGreaterThan(70);
  expect(run.counts.refused).toBeGreaterThan(40);
  expect(run.counts.known).toBeLessThan(100);
});

test.each(Object.keys({ ...stricter, ...different }))('the manual lists %s', (name) => {
  const page = join(import.meta.dirname, '../../docs/reference/etcd-differences.md');
  expect(readFileSync(page, 'utf8')).toContain(`| ${name} |`);
});
