/** Implements regular expression matching with re2js, a port of RE2. */
import { RE2JS } from 're2js';
import type { Pattern, Patterns } from '../ports/patterns.ts';

/** The maximum program size in steps. Compiling a thousand takes a few milliseconds. */
const stepsMax = 4_096;

/** See {@link Patterns}. */
export const re2Patterns: Patterns = {
  compile(expression: string): Pattern | undefined {
    if (stepsOf(expression) > stepsMax) return undefined;
    try {
      const compiled = RE2JS.compile(expression);
      return { matches: (text) => compiled.test(text) };
    } catch {
      return undefined;
    }
  },
};

/** Escapes, classes, counted repetitions, and single characters. */
const token = /\\.|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]\\])*\]|\{(\d+)(?:,(\d*))?\}|./gsu;

/**
 * Estimates an expression's compiled size before compiling it. Counted repetitions are expanded, so
 * a short expression can take seconds to compile.
 */
function stepsOf(expression: string): number {
  /** The steps so far in each open group. */
  const groups = [0];
  let last = 0;
  const add = (steps: number): void => {
    last = steps;
    groups.push(groups.pop()! + steps);
  };
  for (const [text, least, most] of expression.matchAll(token)) {
    if (text === '(') groups.push(0);
    else if (text === ')' && groups.length > 1) add(groups.pop()! + 2);
    else if (least !== undefined) {
      const times = Math.max(Number(least), Number(most ?? 0), 1);
      add(last * (times - 1));
      last *= times;
    } else add(1);
  }
  return groups.reduce((sum, steps) => sum + steps);
}
