/** One key's value and history. */
import { useEffect, useState } from 'preact/hooks';
import type { KeyState } from '../../src/console/protocol.ts';
import { Choice, Notice } from '../parts/basics.tsx';
import { lineOf } from '../state/bytes.ts';
import { update } from '../state/live.ts';
import { linkTo } from '../state/route.ts';
import { CallError, call } from '../state/server.ts';
import { numberText, sizeText, words } from '../words/words.ts';
import { KeyHistory } from './key-history.tsx';
import { KeyValue } from './key-value.tsx';

export function KeyDetails({ name }: { readonly name: Uint8Array }) {
  const text = words.value;
  const key = name.toBase64();
  const [state, setState] = useState<KeyState | null>();
  const [problem, setProblem] = useState<CallError>();
  const [shown, show] = useState<'value' | 'history'>('value');
  const load = async (fields: { whole?: boolean } = {}): Promise<void> => {
    try {
      const response = await call<{ state: KeyState | null }>('key', { key, ...fields });
      setState(response.state);
      setProblem(undefined);
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      setProblem(error);
    }
  };
  const changes = update.value?.changes;
  const hasChanged = changes?.changes.some((change) => change.key === key) || changes?.skipped;
  useEffect(() => void load(), [key, hasChanged ? changes : undefined]);

  return (
    <article class="key" aria-label={lineOf(name)}>
      <a class="back" href={linkTo('keys')}>
        {text.allKeys}
      </a>
      <h1 class="code">{lineOf(name)}</h1>
      {problem !== undefined && <Notice kind="bad">{problem.message}</Notice>}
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
      {shown === 'value' && state !== undefined && state !== null && (
        <KeyValue state={state} loadWhole={() => load({ whole: true })} />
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
