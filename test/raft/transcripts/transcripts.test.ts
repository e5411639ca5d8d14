/**
 * Transcripts in the conformance suite's format, for what that suite omits: reads, crashes, the
 * byte-based window, quiescence and our own scenarios. Each script explains what it shows, and
 * test/raft/suite/ defines the commands. After a behavior change, regenerate them with `npm run
 * raft-suite -- --rewrite test/raft/transcripts` and review the diff line by line.
 */
import { readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { scriptsIn } from '../suite/find-scripts.ts';
import { runScript } from '../suite/run-script.ts';

const folder = fileURLToPath(new URL('.', import.meta.url));
const scripts = scriptsIn(folder);

describe('the Raft transcript suite', () => {
  it('contains at least one script', () => {
    expect(scripts.length).toBeGreaterThan(0);
  });

  for (const script of scripts) {
    it(script.slice(folder.length), () => {
      const { failures } = runScript(script, readFileSync(script, 'utf8'));
      expect(
        failures.map(({ line, command, report }) => [`${line} ${command}`, ...report]),
      ).toEqual([]);
    });
  }
});
