/**
 * Maps the state to etcd's database buckets, so that a Quorate snapshot can be restored into etcd
 * with all revisions and leases.
 *
 * | Bucket | Key | Value |
 * |---|---|---|
 * | key | revision: 8-byte main, `_`, 8-byte sub, then `t` if a deletion | mvccpb.KeyValue |
 * | lease | id, 8 bytes | leasepb.Lease |
 * | meta | consistent_index, term, storageVersion, scheduledCompactRev, finishedCompactRev | |
 * | auth, authUsers, authRoles | authEnabled, authRevision; names | authpb.User, authpb.Role |
 * | quorate | a row of the store's records, which etcd ignores | the row |
 * | alarm | etcdserverpb.AlarmMember | nothing |
 * | members, members_removed, cluster | left empty: a restore creates a new cluster | |
 */
import { clusterVersion } from '../../base/etcd-version.ts';
import type { AuthRules } from '../../mvcc/auth-rules.ts';
import type { AuthPermission } from '../../mvcc/auth-table.ts';
import { etcdKeyValue, etcdRevisionKey } from '../../mvcc/hash-kv.ts';
import { leaseBytes, recordPrefix } from '../../mvcc/layout.ts';
import type { Alarm } from '../../mvcc/metadata.ts';
import type { ModelSnapshot } from '../../mvcc/model-snapshot.ts';
import { lockPrefix } from '../../primitives/record-keys.ts';
import type { BucketSource } from './bbolt-writer.ts';
import { encodeFields, type ProtoValue } from './proto-fields.ts';

type Entry = { readonly key: Uint8Array; readonly value: Uint8Array };

/** The data to export in addition to the model's snapshot. */
export interface DatabaseExtras {
  readonly appliedIndex: number;
  readonly term: number;
  /** Whether compacted revisions are still being removed. */
  readonly compacting: boolean;
  readonly alarms: readonly Alarm[];
  readonly rules: AuthRules;
}

const nothing = new Uint8Array();

export function etcdBuckets(snapshot: ModelSnapshot, fields: DatabaseExtras): BucketSource[] {
  // Copy mutable state now. Keys and leases are read from the snapshot, which does not change.
  const fixed = (name: string, entries: readonly Entry[]): BucketSource => ({
    name,
    entries: () => entries,
  });
  const { users, roles } = authEntries(fields.rules);
  return [
    { name: 'key', entries: () => keyEntries(snapshot) },
    fixed('lease', leaseEntries(snapshot)),
    fixed('meta', metaEntries(snapshot, fields)),
    fixed('auth', [
      entry('authEnabled', Uint8Array.of(fields.rules.enabled ? 1 : 0)),
      entry('authRevision', bigEndian(fields.rules.revision)),
    ]),
    fixed('authUsers', users),
    fixed('authRoles', roles),
    fixed('alarm', alarmEntries(fields.alarms)),
    fixed('members', []),
    fixed('members_removed', []),
    fixed('cluster', []),
    ...(hasRecords(snapshot)
      ? [{ name: 'quorate', entries: () => snapshot.rows(recordPrefix) }]
      : []),
  ];
}

function hasRecords(snapshot: ModelSnapshot): boolean {
  for (const _ of snapshot.rows(recordPrefix)) return true;
  return false;
}

function* keyEntries(snapshot: ModelSnapshot): Generator<Entry> {
  let latest = Math.max(1, snapshot.compactRevision);
  for (const { revision, record } of snapshot.records()) {
    const key = etcdRevisionKey(revision, record.deleted);
    latest = Math.max(latest, revision.main);
    yield { key, value: etcdKeyValue(revision, record) };
  }
  if (latest >= snapshot.revision || !hasRecords(snapshot)) return;
  // Record the current revision with a dummy deletion. A restore resumes from the last entry's
  // revision. Fast-path locks use up revisions as fencing tokens without writing a key, and a
  // restore must not issue those again.
  const revision = { main: snapshot.revision, sub: 0 };
  yield { key: etcdRevisionKey(revision, true), value: encodeFields([[1, text(lockPrefix)]]) };
}

function leaseEntries(snapshot: ModelSnapshot): Entry[] {
  const entries = Array.from(snapshot.leases(), ({ id, ttlSeconds, remainingSeconds }) => ({
    key: leaseBytes(id),
    value: encodeFields([
      [1, id],
      [2, BigInt(ttlSeconds)],
      [3, BigInt(remainingSeconds)],
    ]),
  }));
  return sorted(entries);
}

function metaEntries({ compactRevision }: ModelSnapshot, fields: DatabaseExtras): Entry[] {
  const entries = [
    entry('consistent_index', bigEndian(fields.appliedIndex)),
    entry('term', bigEndian(fields.term)),
    entry('storageVersion', text(clusterVersion)),
  ];
  if (compactRevision > 0) {
    const revision = etcdRevisionKey({ main: compactRevision, sub: 0 }, false);
    entries.push(entry('scheduledCompactRev', revision));
    if (!fields.compacting) entries.push(entry('finishedCompactRev', revision));
  }
  return sorted(entries);
}

function authEntries(rules: AuthRules): { users: Entry[]; roles: Entry[] } {
  const users = rules.userNames().map((name) => {
    const { passwordHash, noPassword, roles } = rules.user(name)!;
    const fields: [number, ProtoValue][] = [
      [1, text(name)],
      [2, passwordHash],
    ];
    for (const role of roles) fields.push([3, text(role)]);
    if (noPassword) fields.push([4, encodeFields([[1, 1n]])]);
    return entry(name, encodeFields(fields));
  });
  const roles = rules.roleNames().map((name) => {
    const fields: [number, ProtoValue][] = [[1, text(name)]];
    for (const permission of rules.role(name)!.permissions) {
      fields.push([2, encodePermission(permission)]);
    }
    return entry(name, encodeFields(fields));
  });
  return { users, roles };
}

function encodePermission({ type, key, rangeEnd }: AuthPermission): Uint8Array {
  const number = { read: 0n, write: 1n, 'read-write': 2n }[type];
  return encodeFields([
    [1, number],
    [2, key],
    [3, rangeEnd],
  ]);
}

function alarmEntries(alarms: readonly Alarm[]): Entry[] {
  return sorted(
    alarms.map(({ memberId, alarm }) => {
      const key = encodeFields([
        [1, memberId],
        [2, alarm === 'no-space' ? 1n : 2n],
      ]);
      return { key, value: nothing };
    }),
  );
}

function entry(name: string, value: Uint8Array): Entry {
  return { key: text(name), value };
}

function text(value: string): Uint8Array {
  return new TextEncoder().encode(value);
}

function bigEndian(value: number): Uint8Array {
  return leaseBytes(BigInt(value));
}

/** Sorts entries bytewise by key. */
function sorted(entries: readonly Entry[]): Entry[] {
  return [...entries].sort((a, b) => {
    const shared = Math.min(a.key.length, b.key.length);
    for (let at = 0; at < shared; at++) {
      if (a.key[at] !== b.key[at]) return a.key[at]! - b.key[at]!;
    }
    return a.key.length - b.key.length;
  });
}
