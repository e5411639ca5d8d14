/** What tests must expect differently on Windows. */
import { statSync } from 'node:fs';
import { expect, type TestContext } from 'vitest';

export const isWindows = process.platform === 'win32';

/** The exit code of a child that handles SIGTERM or SIGINT. On Windows `kill` always terminates it. */
export const stoppedExitCode = isWindows ? null : 0;

/** Skips a test on Windows. test/expected-skips.json allows these skips on no other system. */
export function skipOnWindows(
  context: TestContext,
  feature: 'signals' | 'POSIX shell' | 'Unix sockets' | 'permission bits',
): void {
  context.skip(isWindows, `Windows has no ${feature}`);
}

/** Checks that a file exists and, except on Windows, has the expected permission bits. */
export function expectMode(path: string, expected: number): void {
  const { mode } = statSync(path);
  if (!isWindows) expect(mode & 0o777).toBe(expected);
}
