/** Formats results next to their targets. */

export interface Row {
  readonly what: string;
  readonly ours: number;
  readonly theirs?: number | undefined;
  readonly target?: string;
  readonly met?: boolean | undefined;
  /** The factor by which Quorate's result is better than hashicorp/raft's. */
  readonly ratio?: number | undefined;
}

/** `a / b`, or undefined if either is missing. */
export function ratio(a: number | undefined, b: number | undefined): number | undefined {
  return a === undefined || b === undefined ? undefined : a / b;
}

/** A heading, then one line per row. */
export function table(rows: readonly Row[]): readonly string[] {
  const columns = ['quorate', 'hashicorp/raft', 'ratio', 'aim'];
  return [
    line(['', ...columns]),
    ...rows.map(({ what, ours, theirs, target = '', met, ratio: times }) =>
      line([
        what,
        formatNumber(ours),
        theirs === undefined ? '–' : formatNumber(theirs),
        times === undefined ? '' : `${times.toFixed(1)} ×`,
        met === undefined ? target : `${target}  ${met ? 'met' : 'missed'}`,
      ]),
    ),
  ];
}

const widths = [48, 12, 16, 9, 0];

function line(cells: readonly string[]): string {
  const padded = cells.map((cell, at) => {
    if (at === 0) return cell.padEnd(widths[at]!);
    return at === cells.length - 1 ? `   ${cell}` : cell.padStart(widths[at]!);
  });
  return padded.join('').trimEnd();
}

function formatNumber(value: number): string {
  if (value >= 1000) return Math.round(value).toLocaleString('en');
  return value.toFixed(value >= 100 ? 0 : value >= 10 ? 1 : 2);
}
