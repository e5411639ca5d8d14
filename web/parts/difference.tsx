/** A line diff that collapses long unchanged sections. */
import { type DifferentLine, differenceOf } from '../state/difference.ts';
import { words } from '../words/words.ts';

/** How many unchanged lines are shown around each change. */
const around = 3;

export function Difference({ before, after }: { readonly before: string; readonly after: string }) {
  const text = words.value;
  const lines = differenceOf(before, after);
  const isNear = lines.map((_, at) =>
    lines.slice(Math.max(0, at - around), at + around + 1).some(({ kind }) => kind !== 'same'),
  );
  if (!isNear.includes(true)) return <p class="soft">{text.sameValue}</p>;
  return (
    <pre class="shown difference">
      {lines.map((line, at) => {
        if (isNear[at]) return <Line key={at} line={line} />;
        return isNear[at - 1] !== false || at === 0 ? <span key={at} class="gap" /> : null;
      })}
    </pre>
  );
}

function Line({ line: { kind, text } }: { readonly line: DifferentLine }) {
  if (kind === 'same') return <span>{`  ${text}\n`}</span>;
  if (kind === 'added') return <ins>{`+ ${text}\n`}</ins>;
  return <del>{`- ${text}\n`}</del>;
}
