import { describe, expect, it } from 'vitest';
import { comparable, outputLines, unifiedDiff } from './compare.ts';

describe('output normalization', () => {
  it('leaves out log lines, however far they are indented', () => {
    expect(comparable(['INFO 1 became leader', 'a', '  DEBUG x', '  WARN', 'INFORMED'])).toEqual([
      'a',
      'INFORMED',
    ]);
  });

  it('yields ok if no lines remain', () => {
    expect(comparable(['ERROR no'])).toEqual(['ok']);
    expect(comparable(outputLines(''))).toEqual(['ok']);
  });
});

describe('a diff', () => {
  it('is empty for equal outputs', () => {
    expect(unifiedDiff(['a', 'b'], ['a', 'b'])).toEqual([]);
  });

  it('shows removed and added lines with context', () => {
    const expected = ['1', '2', '3', '4', '5', 'x', '7', '8', '9', '10'];
    const actual = ['1', '2', '3', '4', '5', 'y', '7', '8', '9', '10', '11'];
    expect(unifiedDiff(expected, actual)).toEqual([
      '@@ -3 +3 @@',
      ...[' 3', ' 4', ' 5', '-x', '+y', ' 7', ' 8', ' 9', ' 10', '+11'],
    ]);
  });
});
