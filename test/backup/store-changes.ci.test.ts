/** The runbook's commands for a store that access control has locked out, and `--keep-time`. */
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { expect, onTestFinished, test, vi } from 'vitest';
import { backupCommand } from '../../src/cli/backup.ts';
import { restoreCommand } from '../../src/cli/restore.ts';
import { restoreCluster } from '../../src/cluster.ts';
import { partsOf } from '../../src/store/backends/embedded/clustered.ts';
import { openStore } from '../../src/store.ts';

function setUp() {
  const root = mkdtempSync(`${tmpdir()}/quorate-`);
  const printed = vi.spyOn(console, 'log').mockImplementation(() => {});
  onTestFinished(() => {
    printed.mockRestore();
    rmSync(root, { recursive: true, force: true });
  });
  const logger = { debug() {}, info() {}, warn() {}, error() {}, child: () => logger };
  const open = (dir: string, more = {}) =>
    openStore({ name: 'a', dataDir: `${root}/${dir}`, thread: false, logger, ...more });
  return { root, open };
}

test('a stopped directory is restored with --without-auth and --keep-time', async () => {
  const { root, open } = setUp();
  const old = await open('old');
  await old.put('kept', 'x');
  const { kv } = old.served!;
  await kv.userAdd({ name: 'root', password: '', hashedPassword: '', noPassword: true });
  await kv.userGrantRole({ user: 'root', role: 'root' });
  await partsOf(kv).proposer.propose({ type: 'auth', command: { type: 'auth-enable' } }, {});
  await old.close();
  const locked = await open('old');
  await expect(locked.put('k', 'x')).rejects.toMatchObject({ code: 'user-name-empty' });
  await locked.close();
  await backupCommand(['--data', `${root}/old`, '--out', `${root}/file`]);
  for (const flags of [['--without-auth'], ['--without-auth', '--keep-time']]) {
    const dataDir = `new${flags.length}`;
    await restoreCommand([`${root}/file`, '--data', `${root}/${dataDir}`, '--name', 'a', ...flags]);
    expect(existsSync(`${root}/${dataDir}/kv-clock`)).toBe(flags.length === 1);
    await using restored = await open(dataDir);
    expect(await restored.get('kept')).toBe('x');
  }
});

test('a copy of a bucket counts the time since the backup, unless it has --keep-time', async () => {
  const { root, open } = setUp();
  const old = await open('old', { cluster: { bucket: `${root}/bucket` } });
  await old.put('code', 'x', { ttlMs: 600_000 });
  await old.close();
  const { now } = Date;
  const later = vi.spyOn(Date, 'now').mockImplementation(() => now() + 700_000);
  onTestFinished(() => later.mockRestore());
  await restoreCluster({ bucket: `${root}/bucket`, into: `${root}/counted` });
  await restoreCommand(['--bucket', `${root}/bucket`, '--into', `${root}/kept`, '--keep-time']);
  for (const [name, expected] of Object.entries({ counted: undefined, kept: 'x' })) {
    await using copy = await open(`${name}-data`, { cluster: { bucket: `${root}/${name}` } });
    expect(await copy.get('code')).toBe(expected);
  }
});
