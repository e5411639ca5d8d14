/** Shows of the rules that keep code easy to read, on a few planted lines, that they bite. */
import { describe, expect, it } from 'vitest';
import type { Project } from './project.ts';
import { functionLengths, reasonsInPlace } from './rules/files.ts';

const project = (files: Record<string, string>): Project => ({
  files: new Map(Object.entries(files)),
  manifest: {},
  programs: [],
});

describe('functionLengths', () => {
  const long = (count: number): string => `class A {\n  b() {${'\n'.repeat(count - 1)}}\n}`;

  it('refuses a function of more than 90 lines, but in tests', () => {
    expect(functionLengths(project({ 'src/raft/a.ts': long(90) }))).toEqual([]);
    const found = functionLengths(project({ 'src/raft/a.ts': long(91), 'test/a.ts': long(91) }));
    expect(found).toEqual(['src/raft/a.ts:2 a function has 91 lines']);
  });
});

describe('reasonsInPlace', () => {
  const findings = (comment: string): string[] =>
    reasonsInPlace(
      project({ 'src/raft/a.ts': `/** ${comment} */\nconst a = 1;`, 'docs/b.md': '' }),
    );

  it.each(['See above.', 'Rule 3 of reliability.md.', 'See ./log/unstable.ts.'])(
    'refuses %s',
    (comment) => expect(findings(comment)).toHaveLength(1),
  );

  it('lets pass what is here, and what is known to be elsewhere', () => {
    const comment =
      'See ./a.ts and docs/b.md; grpc/grpc, doc/PROTOCOL-HTTP2.md and doc/statuscodes.md.';
    expect(findings(comment)).toEqual([]);
  });
});
