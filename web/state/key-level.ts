/** Loads one level of the key tree, and reloads it when keys are added or deleted. */
import { useEffect, useRef, useState } from 'preact/hooks';
import type { TreeLevel, TreeNode } from '../../src/console/protocol.ts';
import { bytesOf } from './bytes.ts';
import { type EtcdRange, separatorBytes, startsWith } from './key-ranges.ts';
import { update } from './live.ts';
import { CallError, call } from './server.ts';

export interface OpenLevel {
  /** Undefined until the first response. */
  readonly nodes: readonly TreeNode[] | undefined;
  readonly problem: CallError | undefined;
  /** Loads the next page. Undefined if everything is loaded. */
  readonly more: (() => void) | undefined;
}

/** A level with more pages loaded than this is not reloaded automatically. */
const pagesReloadedMax = 5;

/** @param range the part of the prefix that the user may read */
export function useLevel(prefix: Uint8Array, range: EtcdRange): OpenLevel {
  const [state, setState] = useState<{ nodes?: TreeNode[]; next?: string; problem?: CallError }>(
    {},
  );
  const pages = useRef(1);
  const latestRequest = useRef(0);
  const separator = separatorBytes.value;
  const encodedPrefix = prefix.toBase64();

  /** Loads `count` pages starting at `from`, and appends them to `loaded`. */
  const load = async (count: number, from: string, loaded: readonly TreeNode[]): Promise<void> => {
    const requestId = ++latestRequest.current;
    try {
      const nodes = [...loaded];
      let next: string | undefined = from;
      for (let page = 0; page < count && next !== undefined; page++) {
        const fields = { prefix: encodedPrefix, separator, from: next, until: range.end };
        const level: TreeLevel = await call<TreeLevel>('tree', fields);
        nodes.push(...level.nodes);
        next = level.next;
      }
      // Ignore this response if a newer request has been sent.
      if (requestId === latestRequest.current)
        setState({ nodes, ...(next === undefined ? {} : { next }) });
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      if (requestId === latestRequest.current) setState((old) => ({ ...old, problem: error }));
    }
  };

  useEffect(() => {
    pages.current = 1;
    void load(1, range.key, []);
  }, [encodedPrefix, separator, range.key, range.end]);

  const changes = update.value?.changes;
  useEffect(() => {
    const isAffected =
      changes !== undefined &&
      (changes.skipped > 0 ||
        changes.changes.some(
          ({ key, deleted, version }) =>
            (deleted || version === 1) && startsWith(bytesOf(key), prefix),
        ));
    if (isAffected && pages.current <= pagesReloadedMax) void load(pages.current, range.key, []);
  }, [changes]);

  const { nodes, next, problem } = state;
  const more =
    next === undefined
      ? undefined
      : (): void => {
          pages.current++;
          void load(1, next, nodes ?? []);
        };
  return { nodes, problem, more };
}
