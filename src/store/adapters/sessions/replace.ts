/** Saves a session only while it exists. */
import type { Seen, TtlMap } from '../ttl-map.ts';
import { contentsOf } from './stamp.ts';

interface Replacement<Session> {
  readonly id: string;
  readonly session: Session;
  readonly ttlMs: number;
  /** What the session was read as, which saves a read. */
  readonly known?: Seen | undefined;
  /** What the stored session must have. From 11.2, `@fastify/session` regenerates this instead of the id. */
  readonly generation: string | undefined;
}

const dataOf = (session: object): string => contentsOf({ ...session, cookie: undefined });
const generationOf = (session: object, id: string): unknown =>
  Object(session).__fastifySessionMetadata?.generation ?? id;

/**
 * Each attempt is conditional on a revision, so that it neither revives a session nor, after a timeout,
 * undoes newer saves. Undefined if the session is gone, or an overlapping save has won.
 *
 * @throws an error with the code `ENOENT`, as Fastify expects, if the given generation is gone
 */
export async function replaceSession<Session extends object>(
  map: TtlMap<Session>,
  { id, session, ttlMs, known, generation }: Replacement<Session>,
): Promise<Seen | undefined> {
  const isReplaced = (each: object): boolean =>
    generation !== undefined && generationOf(each, id) !== generation;
  let written = known && (await map.write(id, session, ttlMs, known.revision));
  let previous: string | undefined;
  for (let reads = 1; written === undefined; reads++) {
    const found = await map.read(id);
    if (!found?.value || isReplaced(found.value)) {
      if (generation === undefined) return undefined;
      const error = new Error(
        'cannot save a session that has expired, or was destroyed or regenerated',
      );
      throw Object.assign(error, { code: 'ENOENT' });
    }
    const data = dataOf(found.value);
    // A save that was sent after this one began may count as the later one. That ends a long contest,
    // but must not undo a regeneration.
    const hasLost = reads > 2 && (data !== previous || data === dataOf(session));
    if (hasLost && !isReplaced(session)) return undefined;
    previous = data;
    written = await map.write(id, session, ttlMs, found.seen.revision);
  }
  return written;
}
