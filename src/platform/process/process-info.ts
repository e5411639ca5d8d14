/** Process and host information for diagnostics and monitoring. */
import fs from 'node:fs';
import os from 'node:os';
import v8 from 'node:v8';
import { resourceLimits } from 'node:worker_threads';
import type { ProcessStats } from '../../ports/process-stats.ts';

/** The machine's host name. */
export function hostName(): string {
  return os.hostname();
}

/**
 * The size at which long-lived objects exhaust the JavaScript heap. V8's own figure includes the young
 * generation, which `--max-old-space-size` does not shrink: 192 MiB.
 */
export function heapLimitBytes(
  flags = `${process.env.NODE_OPTIONS ?? ''} ${process.execArgv.join(' ')}`,
): number {
  const given = [...flags.matchAll(/--max[-_]old[-_]space[-_]size=(\d+)/g)].at(-1)?.[1];
  const oldMiB = Number(given) || resourceLimits.maxOldGenerationSizeMb || Number.POSITIVE_INFINITY;
  return Math.min(oldMiB * 2 ** 20, v8.getHeapStatistics().heap_size_limit);
}

export function isUnderPm2(): boolean {
  return process.env.pm_id !== undefined;
}

/** The operating system, architecture, Node version and CPU count. */
export function runtimeInfo(): Readonly<Record<string, string>> {
  return {
    os: process.platform,
    arch: process.arch,
    version: `node ${process.versions.node}`,
    cpu_count: String(os.cpus().length),
  };
}

/** The current resource usage of this process. */
export function processStats(): ProcessStats {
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

/** Reads a value from files that only Linux has, or returns undefined. */
function ofSystem(read: () => number): number | undefined {
  try {
    return read();
  } catch {
    return undefined;
  }
}
