/** Computes a minimal line diff. */

/** One line of a diff. */
export interface DifferentLine {
  readonly kind: 'same' | 'added' | 'removed';
  readonly text: string;
}

/** Above this many line pairs, everything is reported as changed, so the page does not hang. */
const pairsMax = 4_000_000;

export function differenceOf(before: string, after: string): DifferentLine[] {
  const [old, now] = [before.split('\n'), after.split('\n')];
  let start = 0;
  while (start < old.length && start < now.length && old[start] === now[start]) start++;
  let end = 0;
  while (
    end < old.length - start &&
    end < now.length - start &&
    old[old.length - 1 - end] === now[now.length - 1 - end]
  ) {
    end++;
  }
  const middle = changedLines(
    old.slice(start, old.length - end),
    now.slice(start, now.length - end),
  );
  return [...old.slice(0, start).map(same), ...middle, ...old.slice(old.length - end).map(same)];
}

/** Diffs by longest common subsequence. */
function changedLines(old: readonly string[], now: readonly string[]): DifferentLine[] {
  if (old.length * now.length > pairsMax) return [...old.map(removed), ...now.map(added)];
  const width = now.length + 1;
  // Cell (i, j) is the length of the longest common subsequence of `old[i..]` and `now[j..]`.
  const common = new Uint32Array((old.length + 1) * width);
  for (let i = old.length - 1; i >= 0; i--) {
    for (let j = now.length - 1; j >= 0; j--) {
      common[i * width + j] =
        old[i] === now[j]
          ? common[(i + 1) * width + j + 1]! + 1
          : Math.max(common[(i + 1) * width + j]!, common[i * width + j + 1]!);
    }
  }
  const lines: DifferentLine[] = [];
  let [i, j] = [0, 0];
  while (i < old.length && j < now.length) {
    if (old[i] === now[j]) {
      lines.push(same(old[i]!));
      i++;
      j++;
    } else if (common[(i + 1) * width + j]! >= common[i * width + j + 1]!) {
      lines.push(removed(old[i++]!));
    } else lines.push(added(now[j++]!));
  }
  return [...lines, ...old.slice(i).map(removed), ...now.slice(j).map(added)];
}

const same = (text: string): DifferentLine => ({ kind: 'same', text });
const added = (text: string): DifferentLine => ({ kind: 'added', text });
const removed = (text: string): DifferentLine => ({ kind: 'removed', text });
