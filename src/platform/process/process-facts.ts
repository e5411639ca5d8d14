/** Process and host information for diagnostics and monitoring. */
import fs from 'node:fs';
import os from 'node:os';
import type { ProcessFigures } from '../../ports/process-figures.ts';

/** The machine's name in its network. */
export function hostName(): string {
  return os.hostname();
}

export function isUnderPm2(): boolean {
  return process.env.pm_id !== undefined;
}

/** What runs here: system, architecture, version of Node, processors. */
export function runtimeFacts(): Readonly<Record<string, string>> {
  return {
    os: process.platform,
    arch: process.arch,
    version: `node ${process.versions.node}`,
    cpu_count: String(os.cpus().length),
  };
}

/** What this process takes now. */
export function processFigures(): ProcessFigures {
  const { user, system } = process.cpuUsage();
  return {
    residentBytes: process.memoryUsage.rss(),
    cpuSeconds: (user + system) / 1e6,
    startedSeconds: Date.now() / 1_000 - process.uptime(),
    openFiles: ofSystem(() => fs.readdirSync('/proc/self/fd').length),
    openFilesMax: ofSystem(() => {
      const limits = fs.readFileSync('/proc/self/limits', 'utf8');
      return Number(/^Max open files\s+(\d+)/m.exec(limits)?.[1]);
    }),
  };
}

/** Only Linux has these files. */
function ofSystem(read: () => number): number | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
