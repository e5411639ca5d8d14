/** The hooks through which every view reads. `live.ts` reloads them while their component is mounted. */
import { useEffect, useMemo, useState } from 'preact/hooks';
import { queries, reloadDue } from './live.ts';
import { type Load, Poll } from './poll.ts';
import { type CallError, call, type Fields } from './server.ts';

export interface QueryState<Value> {
  readonly value: Value | undefined;
  /** Why there is no value. If there is an old one, the page's notice gives the reason. */
  readonly problem: CallError | undefined;
}

const limits = { timeoutMs: 30_000, periodMsMax: 15_000 };

/** @param key identifies what is loaded, so that a late response cannot show up under another one */
export function useLive<Value>(key: unknown, load: Load<Value>) {
  const [, rerender] = useState({});
  const poll = useMemo(() => {
    return new Poll(load, limits, () => {
      rerender({});
      reloadDue();
    });
  }, [JSON.stringify(key)]);
  poll.load = load;
  useEffect(() => {
    queries.add(poll as Poll);
    reloadDue();
    return () => {
      queries.delete(poll as Poll);
      poll.restart();
    };
  }, [poll]);
  const reload = (): void => {
    poll.restart();
    reloadDue();
  };
  return {
    value: poll.value,
    problem: poll.value === undefined ? poll.problem : undefined,
    reload,
  };
}

export function useQuery<Value>(name: string, fields: Fields = {}): QueryState<Value> {
  return useLive([name, fields], (signal) => call<Value>(name, fields, signal));
}

/**
 * A listing that grows by "Show more". All of its pages are reloaded.
 * @param cursorName the field that takes a page's `next`
 */
export function useGrowing<Page extends { readonly next?: string | number }>(
  name: string,
  fields: Fields,
  cursorName: string,
): QueryState<readonly Page[]> & { readonly more: (() => void) | undefined } {
  const wanted = useMemo(() => ({ pages: 1 }), [JSON.stringify([name, fields])]);
  const { value, problem, reload } = useLive<readonly Page[]>([name, fields], async (signal) => {
    const pages = [await call<Page>(name, fields, signal)];
    while (pages.length < wanted.pages && pages.at(-1)!.next !== undefined)
      pages.push(await call<Page>(name, { ...fields, [cursorName]: pages.at(-1)!.next }, signal));
    return pages;
  });
  const more = (): void => {
    wanted.pages = value!.length + 1;
    reload();
  };
  return { value, problem, more: value?.at(-1)?.next === undefined ? undefined : more };
}
