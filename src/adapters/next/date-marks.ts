/**
 * Dates what the store has no date for: its last recovery, and the revalidations of release 0.9. The first replica
 * that meets one stores `REVISION DATE`, which says that everything up to the revision had happened by then.
 */
import { latin1 } from '../../base/latin1.ts';
import type { KeyValue } from '../../mvcc/request.ts';
import { write } from '../../primitives/keys.ts';
import { eraOf } from '../../store/keys/seen-history.ts';
import type { Core } from '../../store/runtime/core.ts';
import { head, numbersIn, type Written } from './revalidation.ts';

/** They sort before the slots, so a listing has them first. Release 0.9 takes them for a slot without tags. */
const beganKey = `${head}.began`;
const undatedKey = `${head}.undated`;

interface Mark {
  readonly revision: number;
  readonly atMs: number;
  readonly modRevision: number;
}

export class DateMarks {
  readonly #core: Core;
  readonly #marks = new Map<string, Mark>();
  /** By key, the revision of the mark that this process has tried to replace. */
  readonly #replaced = new Map<string, number>();
  /** The highest revision of a revalidation without a date. */
  #undated = 0;

  constructor(core: Core) {
    this.#core = core;
  }

  clear(): void {
    this.#marks.clear();
    this.#replaced.clear();
    this.#undated = 0;
  }

  /** Returns false for any other key. */
  note({ key, value, modRevision, version }: KeyValue): boolean {
    const name = latin1(key);
    if (name !== beganKey && name !== undatedKey) return false;
    const [revision = -1, atMs = Infinity] = numbersIn(value);
    this.#replaced.delete(name);
    this.#marks.set(name, { revision, atMs, modRevision: version > 0 ? modRevision : 0 });
    return true;
  }

  /** When the era was first seen. It also tells this history of the store from any other. */
  beganMs(era: number): number | undefined {
    const mark = this.#marks.get(beganKey);
    return mark !== undefined && eraOf(mark.revision) === era ? mark.atMs : undefined;
  }

  /** Has `complete()` date a revalidation, if it has no date of its own. */
  expect({ revision, atMs }: Written): void {
    if (atMs === undefined) this.#undated = Math.max(this.#undated, revision);
  }

  /** Infinity until it has a date, which then is later than this build. */
  dateOf({ revision, atMs }: Written): number {
    if (atMs !== undefined) return atMs;
    this.expect({ revision, atMs });
    const mark = this.#marks.get(undatedKey);
    return mark !== undefined && revision <= mark.revision ? mark.atMs : Infinity;
  }

  /** Stores the marks that are missing. @param revision one that the store has reached */
  complete(revision: number): void {
    const began = this.#marks.get(beganKey)?.revision ?? -1;
    if (eraOf(began) < eraOf(revision)) this.#replace(beganKey, revision);
    if (this.#undated > (this.#marks.get(undatedKey)?.revision ?? 0))
      this.#replace(undatedKey, this.#undated);
  }

  /** If another replica is first, its mark stays, and arrives by the watch. */
  #replace(key: string, revision: number): void {
    const { client, executor } = this.#core;
    const known = this.#marks.get(key)?.modRevision ?? 0;
    if (this.#replaced.get(key) === known) return;
    this.#replaced.set(key, known);
    const args = { changes: { puts: [key] }, unchanged: [{ key, revision: known }] };
    const value = new TextEncoder().encode(`${revision} ${client.clock.wallMs()}`);
    void client.persist({ action: "date Next.js's revalidations" }, async () => {
      await executor.run(write, args, {}, [value]);
    });
  }
}
