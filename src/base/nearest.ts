/** Suggests the closest match for a misspelled word. */

/**
 * The known word with the smallest edit distance, if that is small enough. Words of one or two
 * letters get no suggestion, because they are close to everything.
 */
export function nearest(given: string, known: readonly string[]): string | undefined {
  if (given.length < 3) return undefined;
  const small = given.toLowerCase();
  const far = Math.max(1, Math.floor(given.length / 3)) + 1;
  const [best] = known
    .map((word) => ({ word, steps: stepsBetween(small, word.toLowerCase()) }))
    .filter(({ steps }) => steps < far)
    .sort((a, b) => a.steps - b.steps);
  return best?.word;
}

/** The edit distance: insertions, deletions, substitutions and adjacent transpositions. */
function stepsBetween(a: string, b: string): number {
  let before: number[] = [];
  let row = Array.from({ length: b.length + 1 }, (_, at) => at);
  for (let i = 1; i <= a.length; i++) {
    const next = [i];
    for (let j = 1; j <= b.length; j++) {
      const same = a[i - 1] === b[j - 1];
      const steps = [row[j]! + 1, next[j - 1]! + 1, row[j - 1]! + (same ? 0 : 1)];
      const isSwapped = i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1];
      if (isSwapped) steps.push(before[j - 2]! + 1);
      next.push(Math.min(...steps));
    }
    [before, row] = [row, next];
  }
  return row[b.length]!;
}
