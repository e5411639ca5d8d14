/** Every released export, member, parameter, option and literal value is still in the types. */
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { missingFrom, parseReport, reportFile } from './public-types.mjs';
import { TypeGraph } from './type-graph.mjs';

const graph = new TypeGraph(path.resolve(import.meta.dirname, '../..'));
afterAll(() => graph.close());

test('every released declaration is still in the public types', () => {
  const report = parseReport(readFileSync(reportFile, 'utf8'));
  expect(report.size).toBeGreaterThan(1000);
  expect(missingFrom(graph, report)).toEqual([]);
});

test.each([
  ['quorate#gone ->', 'quorate#gone'],
  // `Member` is exported only as a type, so the value counts as missing.
  ['quorate#Member ->', 'quorate#Member'],
  ['quorate#type:Member -> .close .gone', 'quorate#type:Member .gone'],
  ['quorate#openMember -> (0) (1)', 'quorate#openMember (1)'],
  ['quorate#openMember (0) -> .name .gone', 'quorate#openMember (0) .gone'],
  ['quorate#type:ErrorCode -> :"timeout" :"gone"', 'quorate#type:ErrorCode :"gone"'],
])(
  'the compatibility check reports only the missing parts of the released declaration %s',
  (line, missing) => {
    expect(missingFrom(graph, parseReport(line))).toEqual([missing]);
  },
);
