/** Runs the conformance suite from a folder next to the repository, with one test per script. */
import { existsSync, readFileSync } from 'node:fs';
import { resolve } from 'node:path';
import { describe, expect, it } from 'vitest';
import { scriptsIn } from './find-scripts.ts';
import { runScript } from './run-script.ts';

const folder = resolve(
  import.meta.dirname,
  '../../..',
  process.env.QUORATE_RAFT_SUITE || '../shared/raft-suite',
);

describe('the conformance suite', () => {
  if (!existsSync(folder)) {
    const reason = 'QUORATE_RAFT_SUITE names no checkout of etcd-io/raft';
    it(reason, (context) => context.skip(reason));
    return;
  }
  const scripts = scriptsIn(folder);

  it('contains at least one script', () => {
    expect(scripts.length).toBeGreaterThan(0);
  });

  for (const script of scripts) {
    it(script.slice(folder.length + 1), () => {
      const { failures } = runScript(script, readFileSync(script, 'utf8'));
      expect(
        failures.map(({ line, command, report }) => [`${line} ${command}`, ...report]),
      ).toEqual([]);
    });
  }
});

describe('an invalid script', () => {
  it('fails at an unknown command', () => {
    const { failures } = runScript('a.txt', 'add-nodes 1\n----\nok\n\nfrobnicate 1\n----\nok\n');
    expect(failures).toHaveLength(1);
    expect(failures[0]).toMatchObject({ line: 5, command: 'frobnicate' });
    expect(failures[0]!.report[0]).toContain('unknown command');
  });

  it("reports a diff when a command's output differs from the expected one, and continues with the next command", () => {
    const text = 'vote\n----\nVoteLost\n\ncommitted\n----\n<empty majority quorum>∞\n';
    const { kind, failures } = runScript('a.txt', text);
    expect(kind).toBe('quorum');
    expect(failures).toHaveLength(1);
    expect(failures[0]!.report).toEqual(['@@ -1 +1 @@', '-VoteLost', '+VoteWon']);
  });

  it('fails if a directive has no expected output, or the script has no commands', () => {
    expect(runScript('a.txt', 'vote').failures).toHaveLength(1);
    expect(runScript('a.txt', '# nothing\n').failures).toHaveLength(1);
    expect(runScript('a.txt', 'vote cfg=(1\n----\nok').failures).toHaveLength(1);
  });
});
