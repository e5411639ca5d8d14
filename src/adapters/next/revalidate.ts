/** Revalidations from outside a request, which need a store but no Next.js. */
import { type NamesOf, readOptions, wrongValue } from '../../base/known-options.ts';
import type { Store } from '../../store/store.ts';
import { withdrawLeases } from './leased-check.ts';
import { putRevalidations } from './put-revalidations.ts';
import { idOf, merged, type Revalidation, slotOf } from './revalidation.ts';

/** What `revalidate()` revalidates. */
export interface RevalidateOptions {
  /** As for Next's `revalidateTag()`. Default: none. */
  readonly tags?: readonly string[] | undefined;
  /** As for Next's `revalidatePath()`. A pattern, such as `/blog/[slug]`, needs its `type`. Default: none. */
  readonly paths?:
    | readonly (string | { readonly path: string; readonly type: 'page' | 'layout' })[]
    | undefined;
  /** For how long old data may be served while it refreshes. `Infinity` is like Next's `'max'`. Default 0. */
  readonly staleMs?: number | undefined;
}

const optionNames: NamesOf<RevalidateOptions> = { tags: 'list', paths: 'list', staleMs: 'number' };

/**
 * Revalidates tags and paths on every Next.js replica, from a job or any other process on the store.
 * Resolves once that is acknowledged. After an error, it is safe to call it again.
 *
 * @throws QuorateError `invalid-config`, or the error of a write
 */
export async function revalidate(store: Store, options: RevalidateOptions): Promise<void> {
  if (typeof store?.sharedCache !== 'function')
    throw wrongValue('the first argument of revalidate()', store, 'a store');
  const { tags, paths, staleMs = 0 } = readOptions(options, optionNames);
  if (tags === undefined && paths === undefined)
    throw wrongValue('the options of revalidate()', options, 'an object with `tags` or `paths`');
  if (!(staleMs >= 0)) throw wrongValue('staleMs', staleMs, 'a number from 0 to Infinity');
  const names = [...(tags ?? []).map(checkedTag), ...(paths ?? []).flatMap(tagsOfPath)];
  const deadlineMs = staleMs > 0 ? store.core.client.clock.wallMs() + staleMs : 0;
  const bySlot = new Map<number, Revalidation>();
  for (const id of names.map(headerSafe).map(idOf)) {
    const slot = slotOf(id);
    bySlot.set(slot, merged(bySlot.get(slot), { slot, id, deadlineMs }));
  }
  if (bySlot.size === 0) return;
  await putRevalidations(store.core, [...bySlot.values()], (put) => put());
  await withdrawLeases(store);
}

function checkedTag(tag: unknown): string {
  if (typeof tag === 'string' && tag !== '') return tag;
  throw wrongValue('a tag', tag, 'a string that is not empty');
}

/** The tags that Next gives to a path's entries. */
function tagsOfPath(given: unknown): string[] {
  const { path, type } =
    typeof given === 'string' ? { path: given, type: undefined } : Object(given);
  if (typeof path !== 'string' || !path.startsWith('/'))
    throw wrongValue('a path', path, 'a string that starts with "/"');
  const needsType = type !== undefined || /\/\[[^/]+\](\/|$)/.test(path);
  if (needsType && type !== 'page' && type !== 'layout')
    throw wrongValue(
      `the type of the path ${path}`,
      type,
      "'page' or 'layout', as in { path, type }",
    );
  const stem = path.replace(/\/$/, '');
  if (type !== undefined) return [`_N_T_${stem}/${type}`];
  return stem === '' || stem === '/index' ? ['_N_T_/', '_N_T_/index'] : [`_N_T_${stem}`];
}

/** Next keeps tags in a header, and so encodes what a header cannot hold. */
const headerSafe = (tag: string): string =>
  tag.toWellFormed().replace(/[^\t\x20-\x7e]+/g, encodeURIComponent);
