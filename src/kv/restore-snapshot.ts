/**
 * Creates a member's directory from an etcd snapshot. The file is checked, and its state is written
 * to the store of the key-value service. Finally the directory is initialized as a member of a new
 * cluster, whose initial members all restore the same file.
 */

import { equalBytes } from '../base/compare-bytes.ts';
import { crc32c } from '../base/crc32c.ts';
import { QuorateError } from '../base/errors.ts';
import { stringifyJson } from '../base/json.ts';
import type { Founder } from '../engine/cluster/initial-state.ts';
import { restoredCluster } from '../engine/cluster/restored-cluster.ts';
import { foundRestoredMember } from '../member/backup/restored-member.ts';
import { type Crypto, sha256Bytes } from '../ports/crypto.ts';
import type { Ports } from '../ports/ports.ts';
import { settled } from '../ports/settled.ts';
import type { OrderedStore } from '../ports/store.ts';
import { LayeredStore } from '../storage/layered-store.ts';
import { BboltReader, type ByteSource } from './bbolt/bbolt-reader.ts';
import {
  type ImportOptions,
  type ImportReport,
  importDatabase,
  readRevisionKey,
} from './bbolt/etcd-import.ts';

/** The new member's configuration. */
export interface RestoreOptions extends ImportOptions {
  readonly name: string;
  readonly founders: readonly Founder[];
  readonly clusterToken: string;
  /** Accepts a plain database file without a checksum, or a checksum that does not match. */
  readonly skipHashCheck: boolean;
}

/** The result of `restoreSnapshot()`, including the new cluster's identity. */
export interface RestoreReport extends ImportReport {
  readonly clusterId: number;
  readonly memberId: number;
}

/** A summary of an etcd snapshot. */
export interface SnapshotStatus {
  /** The CRC32C of all bucket names and entries, in hexadecimal, as etcdctl reports it. */
  readonly hash: string;
  readonly revision: number;
  /** The number of entries in all buckets. */
  readonly totalKeys: number;
  readonly totalSizeBytes: number;
}

const GROUP_NAME = 'kv';
const HASH_STEP_BYTES = 2 ** 20;
/** A database's size is a multiple of this, so a 32-byte remainder is a checksum. */
const SECTOR_BYTES = 512;

/**
 * Restores a member into the ports' root directory, which must be empty.
 * @throws QuorateError `snapshot-damaged`, `invalid-config`, `invalid-auth-management` or a disk
 * error. The directory's contents are unusable after a failure.
 */
export async function restoreSnapshotOn(
  ports: Pick<Ports, 'disk' | 'stores' | 'random' | 'crypto'>,
  source: ByteSource,
  options: RestoreOptions,
): Promise<RestoreReport> {
  const { database, hash } = checked(source, ports.crypto, options.skipHashCheck);
  const { name, founders, clusterToken, bumpRevision, markCompacted, withoutAuth } = options;
  const cluster = restoredCluster({
    founders,
    token: clusterToken,
    groupName: GROUP_NAME,
    restored: stringifyJson([hash.toHex(), bumpRevision, markCompacted, withoutAuth]),
  });
  const store = await settled<OrderedStore>((then) =>
    ports.stores.open(`store/${GROUP_NAME}`, then),
  );
  let report: ImportReport;
  try {
    const layered = new LayeredStore(store);
    layered.beginRestore();
    const importing = importDatabase(new BboltReader(database), layered, options);
    for (;;) {
      const step = importing.next();
      await settled((then) => layered.drain(then));
      if (step.done !== true) continue;
      report = step.value;
      break;
    }
    layered.endRestore();
    await settled((then) => layered.flush(cluster.mark, then));
  } finally {
    await settled((then) => store.close(then));
  }
  await foundRestoredMember(ports, name, cluster);
  const { clusterId, members } = cluster.state;
  const memberId = members.find((member) => member.name === name)!.id;
  return { ...report, clusterId, memberId };
}

/** Scans and summarizes a snapshot. @throws QuorateError `snapshot-damaged` */
export function snapshotStatus(
  source: ByteSource,
  crypto: Crypto,
  { skipHashCheck }: { readonly skipHashCheck: boolean },
): SnapshotStatus {
  const { database } = checked(source, crypto, skipHashCheck);
  const reader = new BboltReader(database);
  let revision = 1;
  let totalKeys = 0;
  let sum = 0;
  const add = (bytes: Uint8Array): void => {
    sum = crc32c(bytes, 0, bytes.length, sum);
  };
  for (const name of reader.names()) {
    add(new TextEncoder().encode(name));
    for (const { key, value } of reader.bucket(name)) {
      add(key);
      add(value);
      if (name === 'key') revision = readRevisionKey(key).main;
      totalKeys++;
    }
  }
  return {
    hash: sum.toString(16).padStart(8, '0'),
    revision,
    totalKeys,
    totalSizeBytes: database.sizeBytes,
  };
}

/** Verifies the trailing checksum unless skipped, and returns the database without it. */
function checked(
  source: ByteSource,
  crypto: Crypto,
  skipHashCheck: boolean,
): { readonly database: ByteSource; readonly hash: Uint8Array } {
  const hasHash = source.sizeBytes % SECTOR_BYTES === sha256Bytes;
  if (!hasHash && !skipHashCheck) {
    throw new QuorateError(
      'snapshot-damaged',
      'the snapshot has no trailing checksum: it is truncated, or is a plain database file, which needs --skip-hash-check',
    );
  }
  const sizeBytes = source.sizeBytes - (hasHash ? sha256Bytes : 0);
  const sum = crypto.createSha256();
  for (let at = 0; at < sizeBytes; at += HASH_STEP_BYTES) {
    sum.update(source.read(at, Math.min(HASH_STEP_BYTES, sizeBytes - at)));
  }
  const hash = sum.finish();
  if (!skipHashCheck && !equalBytes(hash, source.read(sizeBytes, sha256Bytes))) {
    throw new QuorateError('snapshot-damaged', 'the snapshot is corrupt: checksum mismatch');
  }
  return { database: { sizeBytes, read: (at, bytes) => source.read(at, bytes) }, hash };
}
