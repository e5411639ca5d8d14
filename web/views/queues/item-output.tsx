/** An item's output, by writer. New text is a new node, so that a selection stays. */
import { Fragment } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import type { OutputChanges } from '../../../src/console/queue-protocol.ts';
import type { ItemState } from '../../../src/primitives/queue/lifecycle.ts';
import { isFinished } from '../../../src/primitives/queue/queue-state.ts';
import { Notice } from '../../parts/basics.tsx';
import { QueryProblem } from '../../parts/query-problem.tsx';
import { useLive } from '../../state/query.ts';
import { call } from '../../state/server.ts';
import { words } from '../../words/words.ts';

type Loaded = Partial<OutputChanges> & { readonly texts: Map<string, string[]> };
type Props = { readonly queue: string; readonly id: string; readonly state: ItemState | undefined };

const shownLengthMax = 500_000;
const pagesPerLoadMax = 16;
const lengthOf = ({ texts }: Loaded): number =>
  [...texts.values()].flat().reduce((sum, { length }) => sum + length, 0);

function withPage(before: Loaded, page: OutputChanges): Loaded {
  const texts = new Map(before.texts);
  for (const [writer, changes] of Map.groupBy(page.changes, (change) => change.writer)) {
    // A page's resets come before its text.
    if (writer === undefined) texts.clear();
    else if (changes[0]!.text === undefined) texts.delete(writer);
    const added = changes.map(({ text = '' }) => text).join('');
    if (added !== '') texts.set(writer!, [...(texts.get(writer!) ?? []), added]);
  }
  return { ...page, texts };
}

/** Follows the end of a growing text, unless the reader has scrolled up. */
function Written({
  pieces,
  isLive,
}: {
  readonly pieces: readonly string[];
  readonly isLive: boolean;
}) {
  const box = useRef<HTMLPreElement>(null);
  const heightBefore = useRef(0);
  useLayoutEffect(() => {
    const element = box.current!;
    const wasAtEnd = element.scrollTop + element.clientHeight >= heightBefore.current - 2;
    if (wasAtEnd && (isLive || heightBefore.current > 0)) element.scrollTop = element.scrollHeight;
    heightBefore.current = element.scrollHeight;
  }, [pieces]);
  return (
    <pre ref={box} class="shown output">
      {pieces}
    </pre>
  );
}

export function ItemOutput({ queue, id, state }: Props) {
  const text = words.value;
  const [lengthMax, setLengthMax] = useState(shownLengthMax);
  const { value, problem } = useLive<Loaded>([queue, id], async (signal, previous) => {
    let loaded: Loaded = previous ?? { texts: new Map() };
    for (let pages = 0; pages < pagesPerLoadMax; pages++) {
      const after = loaded.cursor;
      const page = await call<OutputChanges>('item-output', { queue, id, after }, signal);
      // At the limit, it still reads, to learn of a reset.
      if (lengthOf(loaded) >= lengthMax && page.changes[0]?.text !== undefined)
        return { ...loaded, hasMore: true };
      loaded = withPage(loaded, page);
      if (!page.hasMore) break;
    }
    return loaded;
  });
  if (value === undefined) return <QueryProblem problem={problem} />;
  if (value.isGone) return state ? <Notice>{text.outputGone}</Notice> : null;
  return (
    <>
      {[...value.texts].map(([writer, pieces]) => (
        <Fragment key={writer}>
          <h3>{text.outputOf(writer)}</h3>
          <Written pieces={pieces} isLive={state !== undefined && !isFinished(state)} />
        </Fragment>
      ))}
      {value.hasMore && (
        <Notice>
          <span>{text.outputGoesOn}</span>
          {lengthOf(value) >= lengthMax && (
            <button type="button" class="button" onClick={() => setLengthMax(Infinity)}>
              {text.showAll}
            </button>
          )}
        </Notice>
      )}
    </>
  );
}
