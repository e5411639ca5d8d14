/**
 * The session file of a locked data directory. The lock proves that the previous process is gone only
 * if it used this very directory on this running system. A copy or a cloned VM has the file too, while
 * its original may be alive.
 */
import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import type { SessionFile } from '../../ports/session-file.ts';

const bootIdPath = '/proc/sys/kernel/random/boot_id';
/** Without a boot id, the boot time identifies the system. Uptime may be rounded to seconds. */
const bootToleranceMs = 2_000;

/** The file is not synced, because it means nothing after a reboot. */
export function sessionFile(dataDir: string): SessionFile {
  const path = join(dataDir, 'session');
  return {
    read() {
      if (!fs.existsSync(path)) return undefined;
      const [, lease, bootMs, place] =
        /^([0-9a-f]+) (\d+) (.*)\n$/.exec(fs.readFileSync(path, 'utf8')) ?? [];
      const here = identify(dataDir);
      const isSame =
        place === here.place && Math.abs(Number(bootMs) - here.bootMs) <= bootToleranceMs;
      return isSame ? BigInt(`0x${lease}`) : undefined;
    },
    write(lease) {
      const { bootMs, place } = identify(dataDir);
      fs.writeFileSync(path, `${lease.toString(16)} ${bootMs} ${place}\n`, { mode: 0o600 });
    },
  };
}

function identify(directory: string): { readonly bootMs: number; readonly place: string } {
  const { dev, ino } = fs.statSync(directory, { bigint: true });
  const bootId = fs.existsSync(bootIdPath) ? fs.readFileSync(bootIdPath, 'utf8').trim() : '';
  return {
    bootMs: bootId === '' ? Math.round(Date.now() - os.uptime() * 1_000) : 0,
    place: JSON.stringify([os.hostname(), bootId, `${dev}:${ino}`, fs.realpathSync(directory)]),
  };
}
