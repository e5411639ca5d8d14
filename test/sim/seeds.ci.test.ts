/**
 * Runs simulator seeds in one process, because other tests run concurrently. The seeds are fixed,
 * so a failure points to a code change; `npm run sim -- --minutes 5` explores new ones. A failure
 * prints its replay command and includes its schedule, because the run's folder is deleted.
 */
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { expect, it } from 'vitest';
import { sized } from '../soak/sized.ts';

const program = path.resolve(import.meta.dirname, '../../dist/cli/main.js');
const firstSeed = 1_000_000;
const seeds = sized({ short: 5, full: 200 });
/** Far longer than the seeds take, even on a busy machine. */
const limitMs = 40 * 60_000;

it(`${seeds} simulator seeds find no violation`, { timeout: limitMs + 10_000 }, async () => {
  const folder = mkdtempSync(path.join(tmpdir(), 'quorate-sim-'));
  try {
    const which = ['--seed', String(firstSeed), '--seeds', String(seeds)];
    const args = [program, 'sim', ...which, '--processes', '1'];
    const options = { cwd: folder, timeout: limitMs, maxBuffer: 2 ** 26 };
    const { code, text } = await new Promise<{ code: unknown; text: string }>((resolve) =>
      execFile(process.execPath, args, options, (error, stdout, stderr) =>
        resolve({ code: error === null ? 0 : (error.code ?? error.signal), text: stdout + stderr }),
      ),
    );
    const schedules = readdirSync(folder)
      .filter((name) => name.endsWith('.json'))
      .map((name) => `${name}:\n${readFileSync(path.join(folder, name), 'utf8')}`);
    expect(code, [text, ...schedules].join('\n')).toBe(0);
    expect(text).toContain(`\n${seeds} passed, 0 failed\n`);
    console.log(text);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
});
