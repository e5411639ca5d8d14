/**
 * Builds etcd 3.7, etcdctl and etcdutl into .cache/ for the tests, unless they are there. Debian has
 * only 3.4. The Go module in test/etcd/release pins them by checksum.
 */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './set-up/root.mjs';

const folder = join(root, '.cache', 'etcd-3.7');
const buildMsMax = 600_000;

if (!existsSync(folder)) {
  mkdirSync(join(root, '.cache'), { recursive: true });
  const partial = mkdtempSync(`${folder}-`);
  try {
    // Without optimization and debug information, the build takes a third less time.
    const flags = ['-gcflags=all=-N -l -dwarf=false', '-ldflags=-s -w'];
    const { status, error } = spawnSync('go', ['build', ...flags, '-o', `${partial}/`, 'tool'], {
      cwd: join(root, 'test', 'etcd', 'release'),
      env: { ...process.env, CGO_ENABLED: '0' },
      stdio: ['ignore', 'inherit', 'inherit'],
      timeout: buildMsMax,
    });
    if (status !== 0)
      throw new Error('could not build etcd 3.7, which needs Go 1.27 or newer', { cause: error });
    // Another test file may have built it meanwhile.
    if (!existsSync(folder)) renameSync(partial, folder);
  } finally {
    rmSync(partial, { recursive: true, force: true });
  }
}
