import { describe, expect, it } from 'vitest';
import { re2Patterns } from './re2-patterns.ts';

describe('RE2 regular expressions', () => {
  it.each([
    ['', 'anything', true],
    ['b', 'abc', true],
    ['^b', 'abc', false],
    ['^(?:web|db)-\\d+$', 'db-', false],
    ['^[^a-c\\]]{2,3}$', 'xyz', true],
    ['(?i)^WEB$', 'web', true],
    ['a.c', 'a\nc', false],
    ['\\bfoo\\b', 'a foo.', true],
    ['^(?P<zone>eu|us)-?', 'us-1', true],
    ['^a{,2}$', 'a{,2}', true],
    ['^\\x41\\x{1F600}$', 'A😀', true],
    // RE2 syntax that JavaScript lacks.
    ['^\\p{Greek}+$', 'ελ', true],
    ['^\\Qa.b\\E$', 'axb', false],
    ['^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$', '01234567-89ab-cdef-0123-456789abcdef', true],
  ])('report whether the pattern %s matches the text %j: %s', (expression, text, expected) => {
    expect(re2Patterns.compile(expression)?.matches(text)).toBe(expected);
  });

  it.each(['(', ')', '[a', '*a', 'a{2,1}', '(?=a)', '\\', '(a)\\1'])(
    'do not compile if they are invalid RE2 syntax: %s',
    (expression) => {
      expect(re2Patterns.compile(expression)).toBeUndefined();
    },
  );

  it('are rejected if they would be slow to compile', () => {
    for (const expression of [
      '.{1000}'.repeat(140),
      '(.{0,1000}b)'.repeat(80),
      '(?:(?:a{10}){10}){10}'.repeat(40),
      `(?:${'a'.repeat(900)}){100}`,
      `(?:[]a)]${'\\)'.repeat(99)}){50}`,
      '('.repeat(5_000),
    ]) {
      expect(re2Patterns.compile(expression)).toBeUndefined();
    }
  });

  // JavaScript's engine needs 2^n steps here.
  it('stay linear where backtracking explodes', () => {
    expect(re2Patterns.compile('^(a+)+$')!.matches(`${'a'.repeat(5_000)}b`)).toBe(false);
  });
});
