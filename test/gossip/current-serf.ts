/**
 * A current version of HashiCorp's agent, which retains different member state than Debian's 0.9.4.
 * It is built from source by the Go module next to this file, whose checksums pin it.
 */
import { execFile, spawnSync } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';

const modulePath = path.join(import.meta.dirname, 'current-serf');
const programPath = path.resolve(import.meta.dirname, '../../.cache/current-serf/serf');

/** Why it cannot be built here; empty if it can. */
export function goMissing(): string {
  return spawnSync('go', ['version']).status === 0 ? '' : 'needs Go, to build a current serf';
}

/** Builds the agent and returns its path. This is quick if Go has it cached. */
export async function buildCurrentSerf(): Promise<string> {
  const args = ['build', '-o', programPath, 'github.com/hashicorp/serf/cmd/serf'];
  await promisify(execFile)('go', args, { cwd: modulePath });
  return programPath;
}
