/**
 * The built `quorate sim`, run in its own folder with a planted bug. The command that a failure
 * prints is run verbatim, and must fail the same way.
 */
import { spawn, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { decodeRecording } from '../../src/recording/recording-text.ts';
import { fromJsonLines } from '../../src/sim/checkers/history.ts';
import { drawPlan, quickHardware } from '../../src/sim/run/plan.ts';
import { v8Flags } from '../processes/v8-flags.ts';

const distPath = path.resolve(import.meta.dirname, '../../dist');
const bug = 'apply a command twice';

let folder = '';
beforeAll(() => {
  folder = mkdtempSync(path.join(tmpdir(), 'quorate-sim-'));
});
afterAll(() => rmSync(folder, { recursive: true, force: true }));

/** Plants the bug in every process started from now on. */
function planting(): string {
  const hook = JSON.stringify(pathToFileURL(path.join(distPath, 'test/planted-bugs/hook.js')).href);
  const script = `import { plant } from ${hook}; plant('${bug}');`;
  return `--import data:text/javascript,${encodeURIComponent(script)}`;
}

/** Runs a command line verbatim, with the built CLI in place of `npx quorate`. */
function run(command: string, { planted = false } = {}) {
  const [npx, quorate, ...args] = command.split(' ');
  expect([npx, quorate]).toEqual(['npx', 'quorate']);
  const program = path.join(distPath, 'src/cli/main.js');
  const env = { ...process.env, NODE_OPTIONS: planted ? planting() : '' };
  const { status, stdout, stderr } = spawnSync(process.execPath, [...v8Flags, program, ...args], {
    cwd: folder,
    env,
    encoding: 'utf8',
    timeout: 170_000,
  });
  return { status, stdout, stderr };
}

/** Extracts the violated rule and its message from a failed run's output. */
function violationIn(text: string): string[] {
  const [, seed = '', rule = '', message = ''] =
    /^Seed (\d+) breaks "(.*)"\n(.*)$/m.exec(text) ?? [];
  return [seed, rule, message];
}

const read = (name: string): string => readFileSync(path.join(folder, name), 'utf8');

function writePlan(name: string): void {
  const plan = drawPlan(2, {
    members: 3,
    faults: ['pause', 'transfer'],
    faultyMs: 3_000,
    hardware: quickHardware,
    clientsPerMember: 1,
    thinkMs: 40,
  });
  writeFileSync(path.join(folder, name), JSON.stringify(plan));
}

describe('quorate sim', () => {
  it('prints a command that reproduces a failing seed', () => {
    const first = run('npx quorate sim --seeds 1 --seed 2 --processes 1', { planted: true });
    expect(first.stderr).toBe('');
    expect(first.status).toBe(1);
    expect(first.stdout).toMatch(/^0 passed, 1 failed$/m);
    const violation = violationIn(first.stdout);
    expect(violation[0]).toBe('2');
    expect(violation[2]).not.toBe('');
    const command = /^Repeat it with: (.*)$/m.exec(first.stdout)?.[1] ?? '';

    const again = run(command, { planted: true });
    expect(again.status).toBe(1);
    expect(violationIn(again.stdout)).toEqual(violation);
    // The same schedule passes without the bug, so the bug causes the failure.
    expect(run(command).status).toBe(0);
  });

  it('writes a failed run as a self-contained HTML page', () => {
    writePlan('page.plan');
    const command = 'npx quorate sim --replay page.plan --page told.html';
    const { status, stdout } = run(command, { planted: true });
    expect(status).toBe(1);
    expect(stdout).toContain('--replay told.json');
    const page = read('told.html');
    expect(page).toMatch(/^<!doctype html>/i);
    expect(page).toContain("default-src 'none'");
    expect(page).not.toMatch(/<link\b|<script[^>]*\ssrc=/);
    // The recording covers the run up to the violation.
    const [, json = ''] = /<script type="application\/json" id="recording">(.*?)<\/script>/s.exec(
      page,
    )!;
    const { title, events } = decodeRecording(json);
    expect(title).toContain(violationIn(stdout)[1]);
    expect(events.at(-1)).toMatchObject({ type: 'said', kind: 'violation' });
  });

  it("writes the clients' history as JSON lines for an external checker", () => {
    writePlan('history.plan');
    const { status } = run('npx quorate sim --replay history.plan --history seen.jsonl');
    expect(status).toBe(0);
    const text = read('seen.jsonl');
    const lines = text.trimEnd().split('\n');
    expect(lines.length).toBeGreaterThan(10);
    for (const line of lines) {
      const operation = JSON.parse(line) as Record<string, unknown>;
      expect(Object.keys(operation)).toEqual(['client', 'call', 'return', 'input', 'output']);
      expect(operation.client).toBeTypeOf('number');
      expect(operation.call).toBeTypeOf('number');
      if (operation.return === null) expect(operation.output).toBe(null);
      else expect(operation.return).toBeGreaterThan(operation.call as number);
    }
    expect(fromJsonLines(text)).toHaveLength(lines.length);
  });

  it('runs seeds in several processes and prints the totals', () => {
    const { status, stdout } = run('npx quorate sim --seeds 3 --seed 2 --processes 2');
    expect(status).toBe(0);
    const summary = stdout.trimEnd().split('\n');
    expect(summary.map((line) => line.split(' ')[0])).toEqual([
      ...['seeds', 'events', 'time', 'operations', 'checked', 'faults', 'slowest', '3'],
    ]);
    expect(summary[0]).toMatch(/ 3$/);
    expect(summary.at(-1)).toBe('3 passed, 0 failed');
  });
});

it('leaves no process behind when it is killed', async () => {
  const args = [
    path.join(distPath, 'src/cli/main.js'),
    'sim',
    '--minutes',
    '9',
    '--processes',
    '1',
  ];
  const script = `data:text/javascript,${encodeURIComponent('process.stderr.write("begun,")')}`;
  const env = { ...process.env, NODE_OPTIONS: `--import ${script}` };
  const command = spawn(process.execPath, args, {
    cwd: folder,
    env,
    stdio: ['ignore', 'pipe', 'pipe'],
  });
  command.stdout.resume();
  let begun = '';
  for await (const piece of command.stderr.setEncoding('utf8')) {
    begun += piece;
    if (begun === 'begun,begun,') command.kill('SIGKILL');
  }
  // The child process shares these streams, so they close only once it has exited too.
  expect(begun).toBe('begun,begun,');
});
