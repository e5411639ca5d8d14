/** A line diff that collapses long unchanged sections. */
import { escapeOf, textOf } from '../state/bytes.ts';
import { type DifferentLine, differenceOf } from '../state/difference.ts';
import { formsOf, shownAs } from '../state/value-forms.ts';
import { words } from '../words/words.ts';

/** How many unchanged lines are shown around each change. */
const around = 3;

/** Tries the most readable form first, and then those that hide less. */
function textsOf(before: Uint8Array, after: Uint8Array): readonly [string, string] {
  const best = (value: Uint8Array): string => shownAs(value, formsOf(value)[0]!);
  const exact = (value: Uint8Array): string =>
    (textOf(value) ?? best(value)).replace(/[\r\p{Cf}]/gu, escapeOf);
  const visible = (value: Uint8Array): string => best(value).replace(/[\r\ufeff]/g, escapeOf);
  const form = [visible, exact].find((each) => each(before) !== each(after));
  return form ? [form(before), form(after)] : [shownAs(before, 'bytes'), shownAs(after, 'bytes')];
}

export function Difference({ before, after }: Readonly<Record<'before' | 'after', Uint8Array>>) {
  const text = words.value;
  const lines = differenceOf(...textsOf(before, after));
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
