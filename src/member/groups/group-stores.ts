/**
 * The on-disk stores of a member's groups: one for each group whose state is on disk, by group
 * name.
 */
import { QuorateError } from '../../base/errors.ts';
import { keptGroup } from '../../engine/group/state.ts';
import type { GroupId } from '../../engine/ids.ts';
import type { Disk } from '../../ports/disk.ts';
import { settled, unlessMissing } from '../../ports/settled.ts';
import type { OrderedStore, Stores } from '../../ports/store.ts';
import { LayeredStore } from '../../storage/layered-store.ts';
import { openOrRenew, type Renewal } from '../../storage/open-or-renew.ts';

const storesDirectory = 'stores';

export class GroupStores {
  readonly #stores: Stores;
  readonly #disk: Disk;
  readonly #renewal: Renewal;
  readonly #open = new Map<string, OrderedStore>();
  readonly #opening = new Set<string>();
  /**
   * The chain of store deletions. They run one at a time, and opening a store waits for them, so
   * that a store is never opened while it is being deleted.
   */
  #removing: Promise<void> = Promise.resolve();
  /** Stores that are being opened, closed or removed. */
  readonly #inFlight = new Set<Promise<unknown>>();
  #closed = false;

  constructor(stores: Stores, disk: Disk, renewal: Renewal) {
    this.#stores = stores;
    this.#disk = disk;
    this.#renewal = renewal;
  }

  /**
   * Removes the stores of groups that were deleted while this member was offline and will not be
   * opened again. Each store records its group's id; a store without one is removed too.
   * @param mayRemain whether to keep the named group's store without inspecting it
   */
  sweep(
    mayRemain: (name: string) => boolean,
    isRemoved: (group: GroupId) => boolean,
  ): Promise<void> {
    return this.#enqueue(async () => {
      for (const name of await this.#names()) {
        const isInUse = this.#open.has(name) || this.#opening.has(name);
        if (this.#closed || isInUse || mayRemain(name)) continue;
        const store = await this.#openStore(name);
        this.#open.set(name, store);
        const mark = new LayeredStore(store).mark();
        if (mark === undefined || isRemoved(keptGroup(mark.state))) await this.#remove(name);
        else await this.close(name);
      }
    });
  }

  #enqueue(removal: () => Promise<void>): Promise<void> {
    // Run even if the previous removal failed: its own caller receives that error.
    this.#removing = this.#removing.then(removal, removal);
    return this.#removing;
  }

  /** Names of groups that have a store here. */
  async #names(): Promise<readonly string[]> {
    const names = await unlessMissing<readonly string[]>((then) =>
      this.#disk.list(storesDirectory, then),
    );
    return names?.map(groupOf) ?? [];
  }

  /** @throws QuorateError `group-open`, `store-damaged`, `disk-failed`, `disk-full`, `closing` */
  open(group: string): Promise<OrderedStore> {
    return this.#track(this.#openOnce(group));
  }

  async #openOnce(group: string): Promise<OrderedStore> {
    // More removals may be queued during the wait.
    for (let awaited: unknown; awaited !== this.#removing;) {
      awaited = this.#removing;
      await this.#removing.catch(() => {});
    }
    this.#checkOpen();
    if (this.#open.has(group) || this.#opening.has(group)) {
      throw new QuorateError('group-open', `group ${group} is already open on this member`);
    }
    this.#opening.add(group);
    let store: OrderedStore;
    try {
      store = await this.#openStore(group);
    } finally {
      this.#opening.delete(group);
    }
    this.#open.set(group, store);
    // If the member closed meanwhile, just throw: closeAll() waits for this call and closes the
    // store.
    this.#checkOpen();
    return store;
  }

  #checkOpen(): void {
    if (this.#closed) throw new QuorateError('closing', 'this member has closed');
  }

  #track<T>(work: Promise<T>): Promise<T> {
    const forget = (): void => void this.#inFlight.delete(work);
    this.#inFlight.add(work);
    work.then(forget, forget);
    return work;
  }

  #openStore(group: string): Promise<OrderedStore> {
    return openOrRenew(this.#stores, storePath(group), this.#renewal);
  }

  /** Closes a group's store, which must no longer be in use. */
  close(group: string): Promise<void> {
    const store = this.#open.get(group);
    this.#open.delete(group);
    if (store === undefined) return Promise.resolve();
    return this.#track(new Promise((resolve) => store.close(() => resolve())));
  }

  /** Deletes a group's open store and its data. Does nothing if it has no open store. */
  removeOpen(group: string): Promise<void> {
    return this.#track(this.#enqueue(() => this.#remove(group)));
  }

  async #remove(group: string): Promise<void> {
    if (!this.#open.has(group)) return;
    await this.close(group);
    await settled((done) => this.#stores.remove(storePath(group), done));
  }

  async closeAll(): Promise<void> {
    this.#closed = true;
    await this.#removing.catch(() => {});
    while (this.#inFlight.size > 0) await Promise.allSettled(this.#inFlight);
    await Promise.all([...this.#open.keys()].map((group) => this.close(group)));
  }
}

/** A group's store directory. Bytes other than letters, digits and `-` are escaped as `_xx`. */
export function storePath(group: string): string {
  const name = [...new TextEncoder().encode(group)].map((byte) => {
    const letter = String.fromCharCode(byte);
    return /[A-Za-z0-9-]/.test(letter) ? letter : `_${byte.toString(16).padStart(2, '0')}`;
  });
  return `${storesDirectory}/${name.join('')}`;
}

/** Decodes a directory name back to the group's name. */
function groupOf(name: string): string {
  const bytes = name.match(/_[0-9a-f]{2}|[^_]/g) ?? [];
  const codes = bytes.map((each) =>
    each.length === 1 ? each.charCodeAt(0) : Number.parseInt(each.slice(1), 16),
  );
  return new TextDecoder().decode(Uint8Array.from(codes));
}

/** The directory of a key-value group's store. */
export function kvStorePath(group: string): string {
  return `store/${group}`;
}
