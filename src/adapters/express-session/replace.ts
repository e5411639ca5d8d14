/** Saves a session only while it exists. */
import { QuorateError } from '../../base/errors.ts';
import { withChanges } from './changes.ts';
import { generationOf } from './generation.ts';
import type { Found, Seen, SessionMap, Written } from './session-map.ts';
import { contentsOf, cookieSettingsOf } from './stamp.ts';

/** What to store in place of one version of the session. */
export interface Draft<Session> {
  readonly session: Session;
  readonly ttlMs: number;
  readonly settlesMs?: number | undefined;
}

interface Replacement<Session> {
  readonly id: string;
  /** What the session was read as, which saves a read. */
  readonly known?: Seen | undefined;
  /** What the stored session must have, for `@fastify/session`. */
  readonly generation: string | undefined;
  draftFor(stored: Found<Session>): Draft<Session> | Promise<Draft<Session>>;
}

/** An attempt that another save came before. */
interface LostRace {
  /** The version that it meant to replace, and with what. */
  readonly previous: object;
  readonly session: object;
}

/** In each round, at least one of a session's overlapping saves succeeds. */
const attemptsMax = 200;
/** After these, the saves of a process take turns, so that they compete only with other processes. */
const freeAttemptsMax = 3;

/**
 * Each attempt is conditional on a revision, so that it neither revives a session nor, after a timeout,
 * undoes newer saves. Undefined if the session is gone, or overlapping saves have replaced all that this one changes.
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
  let lost: LostRace | undefined;
  const attempt = async (isLate: boolean): Promise<Written | undefined | 'lost'> => {
    const stored =
      known && !lost ? map.parse(id, known.text, known.revision) : await map.readEvenIfExpired(id);
    if (!stored?.value || isOtherGeneration(stored.value)) {
      if (generation !== undefined) throw generationGone();
      if (known && map.leftMs(known) <= 0) throw conflict('it expired long before the save');
      return undefined;
    }
    const { session, ttlMs, settlesMs } = await draftFor(stored);
    // That ends a long contest for one value, but must not undo a regeneration.
    if (isLate && !isOtherGeneration(session) && isOvertaken(lost!, stored.value)) return undefined;
    const replaces = stored.seen.revision;
    const written = await map.write(id, session, ttlMs, { replaces, settlesMs });
    lost = { previous: stored.value, session };
    return written !== undefined || ttlMs <= 0 ? written : 'lost';
  };
  for (let count = 1; count <= attemptsMax; count++) {
    const result = await (count <= freeAttemptsMax
      ? attempt(false)
      : map.inTurn(id, () => attempt(true)));
    if (result !== 'lost') return result;
  }
  throw conflict(`${attemptsMax} other saves came first`);
}

export function conflict(reason: string): QuorateError {
  const text = `the session was not saved, because ${reason}: repeat the request`;
  return new QuorateError('session-conflict', text);
}

/** Whether the session would be the same now if the attempt had won, and the saves since had followed it. */
function isOvertaken({ previous, session }: LostRace, stored: object): boolean {
  const replayed = withChanges({
    base: { ...previous },
    own: { ...stored },
    stored: { ...session },
  });
  return (
    cookieSettingsOf(session) === cookieSettingsOf(previous) &&
    contentsOf({ ...replayed, cookie: undefined }) === contentsOf({ ...stored, cookie: undefined })
  );
}

function generationGone(): Error {
  const text = 'cannot save a session that has expired, or was destroyed or regenerated';
  return Object.assign(new Error(text), { code: 'ENOENT' });
}
