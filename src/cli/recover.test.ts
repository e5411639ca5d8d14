import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { Journal } from '../../test/member/journal.ts';
import { openMember } from '../index.ts';
import { recoverCommand } from './recover.ts';

const root = mkdtempSync(path.join(tmpdir(), 'quorate-recover-'));
const dataDir = path.join(root, 'a');
const settings = { log: { segmentBytes: 65_536, batchBytesMax: 16_384, reserveBytes: 0 } };

afterEach(() => {
  vi.restoreAllMocks();
});

/** Runs the command, and returns its exit code and its combined stdout and stderr. */
async function run(...args: string[]): Promise<{ code: number; text: string }> {
  const lines: string[] = [];
  const note = (line: string): void => void lines.push(line);
  vi.spyOn(console, 'log').mockImplementation(note);
  vi.spyOn(console, 'error').mockImplementation(note);
  vi.spyOn(process.stderr, 'write').mockImplementation(() => true);
  return { code: await recoverCommand(args), text: lines.join('\n') };
}

describe('quorate recover', () => {
  it('does nothing without --data and --yes, and explains why', async () => {
    expect((await run()).code).toBe(2);
    const careful = await run('--data', dataDir);
    expect(careful).toMatchObject({ code: 2, text: expect.stringMatching(/^Nothing was changed/) });
  });

  it("rejects a directory that holds no member's data, or that a running member has locked", async () => {
    await expect(run('--data', root, '--yes')).rejects.toMatchObject({ code: 'not-a-member' });
    const member = await openMember({ name: 'a', dataDir, settings });
    await member.group('journal', new Journal());
    await expect(run('--data', dataDir, '--yes')).rejects.toMatchObject({
      code: 'directory-locked',
    });
    await member.close();
  });

  it('turns the member in the data directory into a single-member cluster, and prints the result', async () => {
    const { code, text } = await run('--data', dataDir, '--yes', '--json');
    expect(code).toBe(0);
    expect(JSON.parse(text)).toMatchObject({
      name: 'a',
      memberId: 1,
      groups: expect.arrayContaining([expect.objectContaining({ group: 0 })]),
    });
    const again = await run('--data', dataDir, '--yes');
    expect(again.text).toMatch(/^Member 1 \(a\) is now the only member/);
    const member = await openMember({ name: 'a', dataDir, settings });
    expect(member.members()).toHaveLength(1);
    await member.close();
    rmSync(root, { recursive: true });
  });
});
