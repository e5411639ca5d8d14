/** Tests the readability rules on synthetic violations. */
import { describe, expect, it } from 'vitest';
import type { Project } from './project.ts';
import { functionLengths, reasonsInPlace } from './rules/files.ts';

const project = (files: Record<string, string>): Project => ({
  files: new Map(Object.entries(files)),
  manifest: {},
  programs: [],
});

describe('the rule on function length', () => {
  const long = (count: number): string => `class A {\n  b() {${'\n'.repeat(count - 1)}}\n}`;

  it('rejects a function of more than 90 lines, except in tests', () => {
    expect(functionLengths(project({ 'src/raft/a.ts': long(90) }))).toEqual([]);
    const found = functionLengths(project({ 'src/raft/a.ts': long(91), 'test/a.ts': long(91) }));
    expect(found).toEqual(['src/raft/a.ts:2 a function has 91 lines']);
  });
});

describe('the rule that comments give their reason in place', () => {
  const findings = (comment: string): string[] =>
    reasonsInPlace(
      project({ 'src/raft/a.ts': `/** ${comment} */\nconst a = 1;`, 'docs/b.md': '' }),
    );

  it.each(['See above.', 'Rule 3 of reliability.md.', 'See ./log/unstable.ts.'])(
    'reports the comment "%s", which refers the reader elsewhere',
    (comment) => expect(findings(comment)).toHaveLength(1),
  );

  it('accepts references to existing files and to known external ones', () => {
    const comment =
      'See ./a.ts and docs/b.md; grpc/grpc, doc/PROTOCOL-HTTP2.md and doc/statuscodes.md.';
    expect(findings(comment)).toEqual([]);
  });
});
