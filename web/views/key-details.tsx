/** One key's value and history. */
import { useState } from 'preact/hooks';
import type { KeyState } from '../../src/console/protocol.ts';
import { Choice, Notice } from '../parts/basics.tsx';
import { QueryProblem } from '../parts/query-problem.tsx';
import { lineOf } from '../state/bytes.ts';
import { keyDrafts } from '../state/drafts.ts';
import { useLive } from '../state/query.ts';
import { linkTo } from '../state/route.ts';
import { call } from '../state/server.ts';
import { numberText, sizeText, words } from '../words/words.ts';
import { KeyEditor } from './key-editor.tsx';
import { KeyHistory } from './key-history.tsx';
import { KeyValue } from './key-value.tsx';

export function KeyDetails({ name }: { readonly name: Uint8Array }) {
  const text = words.value;
  const key = name.toBase64();
  const [shown, show] = useState<'value' | 'history'>('value');
  const [whole, setWhole] = useState(false);
  const { value: state, problem } = useLive<KeyState | null>(
    [key, whole],
    async (signal, previous) => {
      const read = async (whole: boolean) =>
        (await call<{ state: KeyState | null }>('key', { key, whole }, signal)).state;
      const latest = await read(false);
      if (previous && latest?.modRevision === previous.modRevision) return previous;
      return whole ? read(true) : latest;
    },
  );
  const draft = keyDrafts.value.get(key);

  return (
    <article class="key" aria-label={lineOf(name)}>
      <a class="back" href={linkTo('keys')}>
        {text.allKeys}
      </a>
      <h1 class="code">{lineOf(name)}</h1>
      <QueryProblem problem={problem} />
      {state === null && <Notice>{text.keyGone}</Notice>}
      {state !== undefined && state !== null && <Metadata state={state} />}
      {state !== undefined && (
        <Choice
          label={text.show}
          options={[
            ['value', text.value],
            ['history', text.history],
          ]}
          chosen={shown}
          choose={show}
        />
      )}
      {shown === 'history' && state !== undefined && <KeyHistory keyName={key} state={state} />}
      {shown === 'value' && draft !== undefined && <KeyEditor draft={draft} />}
      {shown === 'value' && draft === undefined && state && (
        <KeyValue state={state} loadWhole={() => setWhole(true)} />
      )}
    </article>
  );
}

function Metadata({ state }: { readonly state: KeyState }) {
  const text = words.value;
  const metadata = [
    [text.revision, numberText(state.modRevision)],
    [text.createdAt, numberText(state.createRevision)],
    [text.edits, numberText(state.version)],
    [text.size, sizeText(state.valueBytes)],
    ...(state.lease === '0' ? [] : [[text.lease, BigInt(state.lease).toString(16)]]),
  ];
  return (
    <dl class="facts">
      {metadata.map(([name, value]) => (
        <div key={name}>
          <dt>{name}</dt>
          <dd>{value}</dd>
        </div>
      ))}
    </dl>
  );
}
