/** Polls a console call while its component is mounted: on every live update and after every action. */
import { signal } from '@preact/signals';
import { useEffect, useMemo, useState } from 'preact/hooks';
import { update } from './live.ts';
import { CallError, call } from './server.ts';

export interface QueryState<Result> {
  readonly value: Result | undefined;
  readonly problem: CallError | undefined;
}

const refreshes = signal(0);

/** Reloads what is on screen without waiting for the next update. */
export function refresh(): void {
  refreshes.value++;
}

export function useQuery<Result>(
  name: string,
  fields: Readonly<Record<string, unknown>> = {},
): QueryState<Result> {
  // Create new state for each set of arguments, so that a late response cannot show up under
  // others.
  const query = useMemo(() => {
    const known: QueryState<Result> = { value: undefined, problem: undefined };
    return { known, isInFlight: false };
  }, [name, JSON.stringify(fields)]);
  const [, rerender] = useState({});
  useEffect(() => {
    // Requests must not pile up behind a slow response.
    if (query.isInFlight) return;
    query.isInFlight = true;
    call<Result>(name, fields)
      .then(
        (value) => {
          query.known = { value, problem: undefined };
        },
        (error: unknown) => {
          if (!(error instanceof CallError)) throw error;
          query.known = { ...query.known, problem: error };
        },
      )
      .finally(() => {
        query.isInFlight = false;
        rerender({});
      });
  }, [query, update.value, refreshes.value]);
  return query.known;
}
