/**
 * Opens a replicated store, or recreates it if it is corrupt so that the engine restores it from
 * peers. The corrupt copy is kept for inspection or last-resort recovery until the next start with
 * an intact store.
 */
import { QuorateError } from '../base/errors.ts';
import type { Logger } from '../ports/logger.ts';
import { settled } from '../ports/settled.ts';
import type { OrderedStore, Stores } from '../ports/store.ts';
import { holdsState } from './layered-store.ts';

/** What the caller of `openOrRenew` must provide. */
export interface Renewal {
  /** Whether no other member has the state. */
  isAlone(): boolean;
  readonly logger: Logger;
}

/**
 * @throws QuorateError `store-damaged` if no other member has the state; `disk-failed`, `disk-full`
 */
export async function openOrRenew(
  stores: Stores,
  path: string,
  { isAlone, logger }: Renewal,
): Promise<OrderedStore> {
  const open = (): Promise<OrderedStore | QuorateError> =>
    new Promise((resolve) => stores.open(path, resolve));
  const found = await open();
  if (!(found instanceof QuorateError)) {
    if (holdsState(found)) {
      await settled((done) => stores.remove(asidePath(path), done)).catch((err: unknown) =>
        logger.warn({ store: path, err }, 'removing the copy of a corrupt store failed'),
      );
    }
    return found;
  }
  if (found.code !== 'store-damaged') throw found;
  if (isAlone()) {
    const message = `${found.message}; no other member has its state: restore a backup`;
    throw new QuorateError('store-damaged', message, { cause: found, details: found.details });
  }
  const message = 'a store is corrupt: its state will be fetched from the other members';
  logger.error({ store: path, err: found }, message);
  await settled((done) => stores.remove(asidePath(path), done));
  await settled((done) => {
    if (stores.move === undefined) stores.remove(path, done);
    else stores.move(path, asidePath(path), done);
  });
  const renewed = await open();
  if (renewed instanceof QuorateError) throw renewed;
  return renewed;
}

/** The path of the corrupt copy, outside the directories that are scanned for stores. */
function asidePath(path: string): string {
  return `damaged/${path}`;
}
