/** Saves a session only while it exists. */
import { QuorateError } from '../../base/errors.ts';
import { generationOf } from './generation.ts';
import { changedFields } from './merge.ts';
import type { Found, Seen, SessionMap, Written } from './session-map.ts';

/** What to store in place of one version of the session. */
export interface Draft<Session> {
  readonly session: Session;
  readonly ttlMs: number;
  readonly settlesMs?: number | undefined;
  /** The only fields that the save changes. Without them, it overwrites the session. */
  readonly fields?: readonly string[] | undefined;
}

interface Replacement<Session> {
  readonly id: string;
  /** What the session was read as, which saves a read. */
  readonly known?: Seen | undefined;
  /** What the stored session must have, for `@fastify/session`. */
  readonly generation: string | undefined;
  /** Undefined leaves the stored session as it is. */
  draftFor(stored: Found<Session>): Promise<Draft<Session> | undefined>;
}

/** In each round, at least one of a session's overlapping saves succeeds. */
const attemptsMax = 200;

/**
 * Each attempt is conditional on a revision, so that it neither revives a session nor, after a timeout,
 * undoes newer saves. Undefined if the session is gone, or an overlapping save has replaced this one.
 *
 * @throws an error with the code `ENOENT`, as Fastify expects, if the given generation is gone
 * @throws QuorateError `session-conflict`
 */
export async function replaceSession<Session extends object>(
  map: SessionMap<Session>,
  { id, known, generation, draftFor }: Replacement<Session>,
): Promise<Written | undefined> {
  const isOtherGeneration = (session: object): boolean =>
    generation !== undefined && generationOf(session, id) !== generation;
  let stored = known ? map.parse(id, known.text, known.revision) : await map.readEvenIfExpired(id);
  let previous: Session | undefined;
  for (let attempt = 1; attempt <= attemptsMax; attempt++) {
    if (!stored?.value || isOtherGeneration(stored.value)) {
      if (generation !== undefined) throw generationGone();
      if (known && map.leftMs(known) <= 0) throw conflict('it expired long before the save');
      return undefined;
    }
    const draft = await draftFor(stored);
    if (draft === undefined) return undefined;
    const { session, ttlMs, settlesMs } = draft;
    // A save that was sent after this one began may count as the later one. That ends a long contest,
    // but must not undo a regeneration.
    const mayYield = attempt > 3 && !isOtherGeneration(session);
    if (mayYield && isOvertaken(draft, previous!, stored.value)) return undefined;
    const replaces = stored.seen.revision;
    const written = await map.write(id, session, ttlMs, { replaces, settlesMs });
    if (written !== undefined || ttlMs <= 0) return written;
    previous = stored.value;
    stored = await map.readEvenIfExpired(id);
  }
  throw conflict(`${attemptsMax} other saves came first`);
}

export function conflict(reason: string): QuorateError {
  const text = `the session was not saved, because ${reason}: repeat the request`;
  return new QuorateError('session-conflict', text);
}

/** Whether the saves since the last attempt would have overwritten all that the draft changes. */
function isOvertaken(
  { session, fields }: Draft<object>,
  previous: object,
  stored: object,
): boolean {
  const overwritten = changedFields(previous, stored);
  const differing = changedFields(stored, session);
  if (fields === undefined) return overwritten.length > 0 || differing.length === 0;
  return fields.length > 0 && differing.every((name) => overwritten.includes(name));
}

function generationGone(): Error {
  const text = 'cannot save a session that has expired, or was destroyed or regenerated';
  return Object.assign(new Error(text), { code: 'ENOENT' });
}
