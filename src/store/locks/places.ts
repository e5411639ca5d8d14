/** The requests that add a caller's key to a lock, and delete it again. */

import { QuorateError } from '../../base/errors.ts';
import { fromText } from '../../primitives/byte-string.ts';
import { acquireLock, contenderKey, releaseLock, tryLocks } from '../../primitives/lock.ts';
import type { CallLimits, Deadline } from '../backends/calls/deadline.ts';
import { hasCode, isTransient } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import type { Session } from '../runtime/session.ts';
import { type Contender, lockWatchesOf } from './lock-watch.ts';

export interface Place extends Contender {
  readonly session: Session;
  readonly number: number;
  readonly granted: boolean;
}

export function lockTaken(key: string, waitMs: number): QuorateError {
  const text = `${key} was not free within waitMs (${waitMs} ms)`;
  return new QuorateError('lock-taken', text, { details: { key } });
}

/** Joins a lock's queue. Resolves to undefined if the session was lost or could not be opened yet. */
export async function join(
  core: Core,
  lockKey: string,
  permits: number,
  deadline: Deadline,
): Promise<Place | undefined> {
  const session = core.sessions.live ?? (await openSession(core));
  if (session === undefined) return undefined;
  const { prefix, number, key } = newKey(session, lockKey, permits);
  try {
    const { value: granted, revision: token } = await core.executor.run(
      acquireLock,
      [key, fromText(core.instance), session.id, lockWatchesOf(core).has(prefix) ? 0 : permits],
      limitsOf(session, deadline),
    );
    return { prefix, key, token, session, number, granted };
  } catch (error) {
    return failed(session, [{ prefix, number }], error);
  }
}

/** Like {@link join}, but only if all of the locks are granted at once. @throws QuorateError `lock-taken` */
export async function tryJoin(
  core: Core,
  lockKeys: readonly string[],
  permits: number,
  deadline: Deadline,
): Promise<Place[] | undefined> {
  const session = core.sessions.live ?? (await openSession(core));
  if (session === undefined) return undefined;
  const keys = lockKeys.map((lockKey) => newKey(session, lockKey, permits));
  try {
    const { value, revision } = await core.executor.run(
      tryLocks,
      [keys.map(({ key }) => key), fromText(core.instance), session.id],
      limitsOf(session, deadline),
    );
    if (typeof value === 'number') throw lockTaken(lockKeys[value]!, 0);
    return keys.map(({ prefix, key, number }, at) => ({
      prefix,
      key,
      token: value[at] || revision,
      session,
      number,
      granted: true,
    }));
  } catch (error) {
    return failed(session, keys, error);
  }
}

async function openSession({ sessions, client }: Core): Promise<Session | undefined> {
  try {
    return await sessions.current();
  } catch (error) {
    if (!isTransient(error)) throw error;
    client.report({ action: 'open a session' }, error);
    return undefined;
  }
}

function newKey(session: Session, lockKey: string, permits: number) {
  const prefix = `${fromText(lockKey)}/`;
  const number = session.numbers.take(prefix);
  return { prefix, number, key: contenderKey(prefix, `${session.id}-${number}`, permits) };
}

/** A request that was sent outlives its caller, so that {@link abandon} can delete the key that it wrote. */
function limitsOf(session: Session, { leftMs }: Deadline): CallLimits {
  return { signal: session.lost, timeoutMs: Number.POSITIVE_INFINITY, wantedMs: leftMs };
}

function failed(
  session: Session,
  keys: readonly Pick<Place, 'prefix' | 'number'>[],
  error: unknown,
): undefined {
  session.failedToAcquire(error);
  for (const { prefix, number } of keys) session.numbers.release(prefix, number);
  if (session.alive || hasCode(error, 'closing')) throw error;
  return undefined;
}

export function abandon(core: Core, joining: Promise<Place | undefined>): Promise<unknown> {
  return joining.then(
    (place) => place && leave(core, place),
    (err: unknown) => core.logger.debug({ err }, 'a lock request failed'),
  );
}

export function abandonAll(core: Core, trying: Promise<Place[] | undefined>): void {
  trying.then(
    (places) => Promise.all(places?.map((place) => leave(core, place)) ?? []),
    (err: unknown) => core.logger.debug({ err }, 'a lock request failed'),
  );
}

/** Deletes the key, retrying while the session lives. Returns whether something else had deleted it. */
export async function leave(core: Core, place: Place): Promise<boolean> {
  const { client, executor } = core;
  const { session, prefix, number, key, token } = place;
  let attempts = 0;
  const reply = await client.persist(
    { action: 'release a lock', fields: { key }, signal: session.lost },
    () => {
      attempts++;
      return executor.run(releaseLock, [key, token]);
    },
  );
  if (reply !== undefined) session.numbers.release(prefix, number);
  if (reply?.value === true) lockWatchesOf(core).released(place);
  return reply?.value === false && attempts === 1;
}
