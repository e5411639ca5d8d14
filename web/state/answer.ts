/** An answer of the server that is asked for anew with each update, while somebody looks at it. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { update } from './live.ts';
import { CallError, call } from './server.ts';

export interface KnownAnswer<Answer> {
  readonly value: Answer | undefined;
  readonly problem: CallError | undefined;
}

export function useAnswer<Answer>(name: string): KnownAnswer<Answer> {
  const [known, setKnown] = useState<KnownAnswer<Answer>>({ value: undefined, problem: undefined });
  const isAsked = useRef(false);
  const latest = update.value;
  useEffect(() => {
    // The next update asks again: questions do not queue up behind a slow answer.
    if (isAsked.current) return;
    isAsked.current = true;
    call<Answer>(name)
      .then(
        (value) => setKnown({ value, problem: undefined }),
        (error: unknown) => {
          if (!(error instanceof CallError)) throw error;
          setKnown((old) => ({ ...old, problem: error }));
        },
      )
      .finally(() => {
        isAsked.current = false;
      });
  }, [name, latest]);
  return known;
}
