/**
 * A replica's data directory. Over time it holds several members, one after the other. The file
 * `cluster/state.json` says whether the current one may run.
 */

import { QuorateError } from '../../base/errors.ts';
import { hasCode } from '../../base/has-code.ts';
import { parseJson } from '../../base/json.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import { FIRST_VIEW_FILE } from '../../engine/cluster/first-view.ts';
import { JOINING_FILE } from '../../engine/cluster/join-incarnation.ts';
import { quarantinePath } from '../../engine/guards/quarantine.ts';
import { SYSTEM_GROUP } from '../../engine/ids.ts';
import { snapshotDirectory } from '../../engine/log/format.ts';
import {
  decodeIdentity,
  type Identity,
  identityBytesMax,
  identityPath,
} from '../../engine/log/identity.ts';
import { isFull, reservePath } from '../../engine/log/reserve.ts';
import { isSegmentFile, logDirectory } from '../../engine/log/segment-format.ts';
import { decodeVotes, slotBytes, votePath } from '../../engine/log/vote-format.ts';
import { isSnapshotFile } from '../../engine/snapshots/snapshot-format.ts';
import { storeAnchorPath } from '../../member/backup/clock-anchor.ts';
import type { DirectoryLock, FileInfo } from '../../ports/disk.ts';
import type { Ports } from '../../ports/ports.ts';
import { settled, unlessMissing } from '../../ports/settled.ts';
import type { ClusterRecord } from '../record/record.ts';
import type { Remembered } from '../record/record-guard.ts';

/** The state of the directory's member. Empty if it has only just switched to `cluster`. */
export interface Marker {
  readonly storeId?: string | undefined;
  /**
   * An epoch (cluster generation). The member must not serve until it has started the next one in
   * the bucket's record.
   */
  readonly claimsAfter?: number | undefined;
  /** The id of the backup that the cluster's record named in the epoch `claimsAfter`. */
  readonly archive?: string | undefined;
  /** The member started an empty store, and must not serve until the bucket has a backup of it. */
  readonly lacksBackup?: boolean | undefined;
  /** The files are incomplete, or belong to a member that has left. They are never opened again. */
  readonly isObsolete?: boolean | undefined;
  /** The member's term when it sealed the backup. Any later start raises it. */
  readonly sealedTerm?: number | undefined;
  /** The member ran without `cluster` after it sealed the backup, and may have newer writes. */
  readonly hasDiverged?: boolean | undefined;
}

/** Moves these files and the stores into a directory of their own, and resolves to its path. */
export type SetAside = (files: readonly string[]) => Promise<string>;

interface DirectoryPorts extends Pick<Ports, 'disk' | 'stores'> {
  readonly setAside?: SetAside;
}

export interface LocalState {
  readonly marker: Marker;
  /** Undefined unless the directory holds a member that may be opened. */
  readonly identity: Identity | undefined;
  /** Whether the directory holds a member's data, obsolete or not. */
  readonly hasData: boolean;
}

export const noDirectory: LocalState = { marker: {}, identity: undefined, hasData: false };

const folder = 'cluster';
const markerPath = `${folder}/state.json`;
const bootstrapPath = `${folder}/bootstrap`;
const bucketPath = `${folder}/quorate-bucket`;
const epochPath = `${folder}/quorate-epoch`;
const probePath = `${folder}/probe`;
const markerBytesMax = 4096;
/** Only these are ever deleted, because the directory may hold the application's files too. */
const memberFiles = [
  identityPath,
  FIRST_VIEW_FILE,
  JOINING_FILE,
  votePath,
  quarantinePath,
  reservePath,
  storeAnchorPath,
];
const memberFolders = [
  [logDirectory, isSegmentFile],
  [snapshotDirectory, isSnapshotFile],
] as const;
const storeFolders = ['store', 'stores'];

export class ReplicaDirectory {
  /** Called with the new place of a member that may have had writes which the store has lost. */
  onSetAside: (path: string) => void = () => {};
  readonly #ports: DirectoryPorts;
  readonly #lock: DirectoryLock;
  /** Writes of the marker must not overlap. */
  #writing: Promise<unknown> = Promise.resolve();
  /** The mark of an obsolete member, while the disk does not take it. */
  #unwritten: Marker | undefined;

  private constructor(ports: DirectoryPorts, lock: DirectoryLock) {
    this.#ports = ports;
    this.#lock = lock;
  }

  /** @throws QuorateError `directory-locked`, or a disk error */
  static async open(ports: DirectoryPorts): Promise<ReplicaDirectory> {
    await settled<null>((done) => ports.disk.makeDirectory(folder, done));
    const lock = await settled<DirectoryLock>((done) => ports.disk.lock(folder, done));
    return new ReplicaDirectory(ports, lock);
  }

  async close(): Promise<void> {
    await this.#writing;
    await settled<null>((done) => this.#lock.release(done));
  }

  /** @throws QuorateError `identity-damaged`, `format-too-new`, or a disk error */
  async read(): Promise<LocalState> {
    await this.#writing;
    const marked = await this.#readFile(markerPath, markerBytesMax);
    const marker =
      this.#unwritten ?? (marked === undefined ? {} : decode<Marker>(markerPath, marked));
    const bytes = await this.#readFile(identityPath, identityBytesMax);
    const identity = bytes === undefined || marker.isObsolete ? undefined : decodeIdentity(bytes);
    const { sealedTerm, ...rest } = marker;
    if (identity === undefined || sealedTerm === undefined)
      return { marker, identity, hasData: bytes !== undefined };
    const hasDiverged = (await this.#term(identity)) > sealedTerm;
    return { marker: { ...rest, hasDiverged }, identity, hasData: true };
  }

  async markSealed(marker: Marker): Promise<void> {
    const { identity } = await this.read();
    const sealed = { ...marker, sealedTerm: identity && (await this.#term(identity)) };
    // Platforms evict a replica whose disk is full. The last voter can spare these, and a start recreates them.
    for (const spare of [reservePath, bucketPath]) {
      try {
        return await this.mark(sealed);
      } catch (error) {
        if (!isDiskFull(error)) throw error;
        await this.#removeFile(spare);
      }
    }
    await this.mark(sealed);
  }

  /** The system group's term. */
  async #term(identity: Identity): Promise<number> {
    const bytes = (await this.#readFile(votePath, 2 * slotBytes)) ?? new Uint8Array();
    const terms = ([0, 1] as const).map((slot) => {
      const table = decodeVotes(bytes.subarray(slot * slotBytes), slot, identity);
      return table?.rows.get(SYSTEM_GROUP)?.term ?? 0;
    });
    return Math.max(...terms);
  }

  async mark(marker: Marker): Promise<void> {
    await this.#write(markerPath, marker);
    this.#unwritten = undefined;
  }

  /** If the write fails, the mark lasts as long as this process. A later one hears of the removal again. */
  async markObsolete(storeId: string | undefined): Promise<void> {
    const marker = { storeId, isObsolete: true };
    await this.mark(marker).catch((error: unknown) => {
      this.#unwritten = marker;
      const wasDeleted = hasCode(error, 'file-not-found');
      if (!isDiskFull(error) && !wasDeleted) throw error;
    });
  }

  /** Resolves once the disk has taken a small write. */
  async probe(): Promise<void> {
    await this.#recreate();
    await this.#write(probePath, {});
    await this.#removeFile(probePath);
  }

  /** The directory may have been deleted under the running replica. */
  #recreate(): Promise<null> {
    return settled<null>((done) => this.#ports.disk.makeDirectory(folder, done));
  }

  /** Whether a replica has written the data, and no file that is still readable names another store. */
  async belongsTo(store: { storeId: string | undefined; clusterId: number }): Promise<boolean> {
    const marked = await this.#readFile(markerPath, markerBytesMax);
    const bytes = await this.#readFile(identityPath, identityBytesMax);
    const marker = unlessCorrupt(() => marked && decode<Marker>(markerPath, marked));
    const identity = unlessCorrupt(() => bytes && decodeIdentity(bytes));
    if (identity !== undefined) return identity.clusterId === store.clusterId;
    return marker === undefined ? marked !== undefined : marker.storeId === store.storeId;
  }

  /**
   * Whether the record's sealed backup has every write of this directory, as far as its readable files
   * show. False for one that was only just restored, which would be damaged again.
   */
  async isBackedUpBy(record: ClusterRecord): Promise<boolean> {
    const local = await this.read().catch(ifCorrupt(undefined));
    if (local === undefined) return this.belongsTo(record);
    return local.marker.storeId === record.storeId && local.marker.hasDiverged === false;
  }

  /** It has a file of its own, because older releases drop unknown fields of the marker. */
  remember(remembered: Remembered): Promise<unknown> {
    return this.#write(epochPath, remembered);
  }

  /** Empty unless the directory holds the data of a store. */
  async recall(): Promise<Remembered> {
    // The first attempt to start deals with a corrupt member. A corrupt epoch is written again.
    const { marker, identity, hasData } = await this.read().catch(ifCorrupt(noDirectory));
    if (!hasData || marker.storeId === undefined) return {};
    const remembered = await readRemembered(this.#ports).catch(ifCorrupt<Remembered>({}));
    const { seen, home = await this.readBucket() } = remembered;
    return {
      seen: seen?.storeId === marker.storeId ? seen : undefined,
      home: identity && marker.claimsAfter === undefined ? home : undefined,
    };
  }

  #write(path: string, content: object): Promise<unknown> {
    const written = this.#writing.then(() =>
      settled<null>((done) => this.#ports.disk.writeAtomically(path, encodeJson(content), done)),
    );
    // The caller gets any error. The next write only needs to wait for this one to settle.
    this.#writing = Promise.allSettled([written]);
    return written;
  }

  /**
   * Deletes the member's files, and leaves the directory marked as obsolete. They are set aside instead
   * if the record says that a restore has replaced their cluster.
   */
  async discard(storeId: string | undefined, record?: ClusterRecord): Promise<void> {
    const { disk, stores } = this.#ports;
    await this.#recreate();
    // Take the member's lock too: a process without `cluster` may be using the directory.
    const lock = await settled<DirectoryLock>((done) => disk.lock('', done));
    try {
      await this.markObsolete(storeId);
      if (await this.#wasReplaced(record)) await this.#setAside();
      if (this.#unwritten !== undefined) {
        // Without the mark, only a missing identity keeps a half-deleted member from being opened.
        await this.#removeFile(identityPath);
        await settled<null>((done) => disk.syncDirectory('', done));
      }
      for (const path of memberFiles) await this.#removeFile(path);
      for (const [path, isOwn] of memberFolders) {
        const names = await unlessMissing<readonly string[]>((done) => disk.list(path, done));
        if (names === undefined) continue;
        for (const name of names.filter(isOwn)) await this.#removeFile(`${path}/${name}`);
        await settled<null>((done) => disk.syncDirectory(path, done));
      }
      for (const path of storeFolders) await settled<null>((done) => stores.remove(path, done));
      await settled<null>((done) => disk.syncDirectory('', done));
      if (this.#unwritten !== undefined) await this.mark(this.#unwritten);
    } finally {
      await settled<null>((done) => lock.release(done));
    }
  }

  async #wasReplaced(record: ClusterRecord | undefined): Promise<boolean> {
    if (record?.replacedClusters === undefined) return false;
    const bytes = await this.#readFile(identityPath, identityBytesMax);
    if (bytes === undefined) return false;
    const identity = unlessCorrupt(() => decodeIdentity(bytes));
    return identity === undefined || record.replacedClusters.includes(identity.clusterId);
  }

  async #setAside(): Promise<void> {
    const { disk, setAside } = this.#ports;
    const files = memberFiles.filter((path) => path !== identityPath && path !== reservePath);
    for (const [path, isOwn] of memberFolders) {
      const names = await unlessMissing<readonly string[]>((done) => disk.list(path, done));
      files.push(path, ...(names ?? []).filter(isOwn).map((name) => `${path}/${name}`));
    }
    if (setAside !== undefined) this.onSetAside(await setAside([...files, identityPath]));
  }

  /** The location of the bucket that the member was last known to share with the others. */
  async readBucket(): Promise<string | undefined> {
    const bytes = await this.#readFile(bucketPath, markerBytesMax);
    return bytes && new TextDecoder().decode(bytes);
  }

  async writeBucket(location: string): Promise<void> {
    if ((await this.readBucket()) === location) return;
    const bytes = new TextEncoder().encode(location);
    await settled<null>((done) => this.#ports.disk.writeAtomically(bucketPath, bytes, done));
  }

  async isBootstrapRequested(): Promise<boolean> {
    return (await this.#readFile(bootstrapPath, markerBytesMax)) !== undefined;
  }

  /**
   * Removes the request file that `quorate bootstrap` wrote. A request is valid for one start, so
   * that a replica which later loses its cluster does not start an empty one.
   */
  async clearBootstrapRequest(): Promise<void> {
    if (!(await this.isBootstrapRequested())) return;
    await this.#removeFile(bootstrapPath);
    await settled<null>((done) => this.#ports.disk.syncDirectory(folder, done));
  }

  #readFile(path: string, bytesMax: number): Promise<Uint8Array | undefined> {
    return unlessMissing((done) => this.#ports.disk.readWhole(path, bytesMax, done));
  }

  async #removeFile(path: string): Promise<void> {
    const { disk } = this.#ports;
    const stats = await unlessMissing<FileInfo>((done) => disk.stat(path, done));
    if (stats === undefined || stats.kind === 'directory') return;
    await settled<null>((done) => disk.remove(path, done));
  }
}

export function isDiskFull(error: unknown): boolean {
  return error instanceof QuorateError && isFull(error);
}

/**
 * Lets the replica that uses this directory start a new cluster, unless it finds one.
 * @throws QuorateError `file-exists` if the directory has held a member
 */
export async function requestBootstrap({ disk }: Pick<Ports, 'disk'>): Promise<void> {
  if (await unlessMissing<FileInfo>((done) => disk.stat(identityPath, done))) {
    const text =
      'the directory holds the data of a cluster, which a new one would replace: start its other members, or use an empty directory';
    throw new QuorateError('file-exists', text);
  }
  await settled<null>((done) => disk.makeDirectory(folder, done));
  if (await unlessMissing<FileInfo>((done) => disk.stat(bootstrapPath, done))) return;
  await settled<null>((done) => disk.writeAtomically(bootstrapPath, Uint8Array.of(10), done));
}

/** @throws QuorateError `not-a-member`, `identity-damaged` */
export async function readIdentity({ disk }: Pick<Ports, 'disk'>, path: string): Promise<Identity> {
  const bytes = await unlessMissing<Uint8Array>((done) =>
    disk.readWhole(identityPath, identityBytesMax, done),
  );
  if (bytes !== undefined) return decodeIdentity(bytes);
  throw new QuorateError('not-a-member', `${path} holds no member's data`);
}

/** @throws QuorateError `identity-damaged` */
export async function readRemembered({ disk }: Pick<Ports, 'disk'>): Promise<Remembered> {
  const read = async <Content>(path: string): Promise<Partial<Content>> => {
    const bytes = await unlessMissing<Uint8Array>((done) =>
      disk.readWhole(path, 2 * markerBytesMax, done),
    );
    return bytes === undefined ? {} : decode<Content>(path, bytes);
  };
  const remembered = await read<Remembered>(epochPath);
  // An older release notes only the epoch that it has sealed.
  const {
    storeId,
    claimsAfter: epoch = 0,
    archive = '',
    sealedTerm,
  } = await read<Marker>(markerPath);
  if (storeId === undefined || sealedTerm === undefined || epoch <= (remembered.seen?.epoch ?? 0))
    return remembered;
  const { clusterId } = await readIdentity({ disk }, 'the data directory');
  const restores = remembered.seen?.restores ?? 0;
  return { ...remembered, seen: { storeId, epoch, clusterId, archive, restores } };
}

function unlessCorrupt<Value>(read: () => Value): Value | undefined {
  try {
    return read();
  } catch (error) {
    return ifCorrupt(undefined)(error);
  }
}

function ifCorrupt<Value>(fallback: Value): (error: unknown) => Value {
  return (error) => {
    if (hasCode(error, 'identity-damaged')) return fallback;
    throw error;
  };
}

function decode<Content>(path: string, bytes: Uint8Array): Content {
  try {
    return Object(parseJson(new TextDecoder().decode(bytes)));
  } catch (cause) {
    const text = `the file ${path} is corrupt: if the other replicas are running, start this one with an empty directory`;
    throw new QuorateError('identity-damaged', text, { cause, details: { path } });
  }
}
