/**
 * Generates valid and invalid requests over a small set of keys, leases and revisions, so that they
 * interact. The same seed gives the same requests.
 */
import {
  create,
  type DescMessage,
  type DescMethod,
  type MessageInitShape,
  toJson,
} from '@bufbuild/protobuf';
import type { SeededRandom } from '../../../src/base/seeded-random.ts';
import * as authpb from '../../../src/etcd/proto/gen/authpb/auth_pb.ts';
import * as pb from '../../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import { Election } from '../../../src/etcd/proto/gen/v3electionpb/v3election_pb.ts';
import { Lock } from '../../../src/etcd/proto/gen/v3lockpb/v3lock_pb.ts';
import { type AnyRequest, large } from './side.ts';

const keys = ['', 'a', 'b', 'aa', 'ab', 'b0', 'c', '\0', '\xff', 'a\0'];
const ends = ['', '', '', '\0', 'b', 'c', 'a', 'ac', '\xff\xff'];
const values = ['', '1', '2', 'long'.repeat(50)];
/** Root is never changed, so that the run can always ask etcd as root. */
const names = ['', 'ann', 'ann', 'bob', 'bob', 'x'];

export const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'latin1'));

export class RequestMaker {
  readonly #random: SeededRandom;
  /** The latest revision seen in a response. */
  revision = 1;
  #locks = 0;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  next(): AnyRequest {
    const { method: kv } = pb.KV;
    const { method: lease } = pb.Lease;
    const roll = this.#random.below(150);
    if (roll < 25) return ask(kv.put, this.#put());
    if (roll < 50) return ask(kv.range, this.#range());
    if (roll < 58) return ask(kv.deleteRange, this.#delete());
    if (roll < 80) return ask(kv.txn, this.#txn(2));
    if (roll < 82) return ask(kv.compact, this.#compaction());
    if (roll < 87) return ask(lease.leaseGrant, this.#grant());
    if (roll < 89) {
      return ask(lease.leaseRevoke, { ID: this.#lease() });
    }
    if (roll < 92) {
      const ID = this.#lease();
      return ask(lease.leaseTimeToLive, { ID, keys: true });
    }
    if (roll < 93) return ask(lease.leaseLeases, {});
    if (roll < 96) return ask(lease.leaseKeepAlive, { ID: this.#lease() });
    // etcd pages through a stream as if it were sorted by key, so other targets give wrong results.
    if (roll < 101) return ask(kv.rangeStream, { ...this.#range(), sortTarget: 0 } as never);
    if (roll < 113) return this.#maintenance();
    if (roll < 118) return this.#coordination();
    return this.#access();
  }

  #maintenance(): AnyRequest {
    const { method } = pb.Maintenance;
    const members = pb.Cluster.method;
    return this.#pick([
      ask(method.status, {}),
      ask(method.hash, {}),
      ask(method.hashKV, { revision: BigInt(this.revision + this.#random.below(2)) }),
      ask(method.defragment, {}),
      ask(method.moveLeader, { targetID: 7n }),
      ask(method.alarm, { action: 0 }),
      ask(method.alarm, { action: 1, memberID: 7n, alarm: 0 }),
      ask(method.alarm, { action: 2, memberID: 7n, alarm: 1 }),
      ask(members.memberList, { linearizable: this.#chance(2) }),
      ask(members.memberRemove, { ID: 7n }),
      ask(members.memberUpdate, { ID: 7n, peerURLs: ['http://127.0.0.1:1'] }),
      ask(members.memberPromote, { ID: 7n }),
    ]);
  }

  /** Each lock and campaign has a new name, so that no call waits. */
  #coordination(): AnyRequest {
    const last = bytes(`a${this.#locks}`);
    const contender = { name: bytes(`a${++this.#locks}`), lease: this.#pick([1n, 2n, -5n]) };
    const leader = { name: last, key: this.#key(), rev: this.#revision(), lease: 1n };
    return this.#pick([
      ask(Lock.method.lock, contender),
      ask(Lock.method.unlock, { key: this.#key() }),
      ask(Election.method.campaign, { ...contender, value: bytes('1') }),
      ask(Election.method.leader, { name: last }),
      ask(Election.method.resign, { leader }),
    ]);
  }

  /** A watch that starts now or at a past revision. */
  watch(): AnyRequest {
    const value: MessageInitShape<typeof pb.WatchCreateRequestSchema> = {
      key: this.#key(),
      rangeEnd: this.#end(),
      startRevision: this.#revision(),
      fragment: this.#chance(3),
      prevKv: this.#chance(2),
      filters: this.#chance(4) ? [this.#chance(2) ? 0 : 1] : [],
    };
    return ask(pb.Watch.method.watch, { requestUnion: { case: 'createRequest', value } });
  }

  #pick<T>(list: readonly T[]): T {
    return list[this.#random.below(list.length)]!;
  }

  #chance(oneIn: number): boolean {
    return this.#random.below(oneIn) === 0;
  }

  /** Rarely returns the empty key, which almost every request rejects. */
  #key(): Uint8Array {
    return bytes(this.#chance(30) ? '' : this.#pick(keys.slice(1)));
  }

  #value(): string {
    return this.#chance(12) ? large : this.#pick(values);
  }

  #end(): Uint8Array {
    return bytes(this.#pick(ends));
  }

  #lease(): bigint {
    return BigInt(this.#pick([0, 0, 1, 2, 3, -5, 77]));
  }

  /** Usually an existing revision, occasionally a future or invalid one. */
  #revision(): bigint {
    if (this.#chance(2)) return 0n;
    if (this.#chance(12)) return BigInt(this.revision + this.#random.below(3));
    if (this.#chance(20)) return -1n;
    return BigInt(Math.max(0, this.revision - this.#random.below(30)));
  }

  #bound(): bigint {
    return this.#chance(6) ? this.#revision() : 0n;
  }

  #put(): MessageInitShape<typeof pb.PutRequestSchema> {
    const ignoreValue = this.#chance(10);
    const ignoreLease = this.#chance(10);
    return {
      key: this.#key(),
      value: bytes(ignoreValue && !this.#chance(3) ? '' : this.#value()),
      lease: ignoreLease && !this.#chance(3) ? 0n : this.#chance(3) ? this.#lease() : 0n,
      prevKv: this.#chance(3),
      ignoreValue,
      ignoreLease,
    };
  }

  #range(): MessageInitShape<typeof pb.RangeRequestSchema> {
    return {
      key: this.#key(),
      rangeEnd: this.#end(),
      limit: BigInt(this.#pick([0, 0, 0, 1, 2, 3, -1])),
      revision: this.#revision(),
      sortOrder: this.#pick([0, 0, 1, 2]),
      sortTarget: this.#pick([0, 0, 1, 2, 3, 4]),
      serializable: this.#chance(4),
      keysOnly: this.#chance(6),
      countOnly: this.#chance(8),
      minModRevision: this.#bound(),
      maxModRevision: this.#bound(),
      minCreateRevision: this.#bound(),
      maxCreateRevision: this.#bound(),
    };
  }

  #delete(): MessageInitShape<typeof pb.DeleteRangeRequestSchema> {
    const rangeEnd = this.#chance(2) ? this.#end() : bytes('');
    return { key: this.#key(), rangeEnd, prevKv: this.#chance(2) };
  }

  #txn(depth: number): MessageInitShape<typeof pb.TxnRequestSchema> {
    const several = <T>(make: () => T, most: number): T[] =>
      Array.from({ length: this.#random.below(most + 1) }, make);
    // Occasionally exceed the limit of 128 operations.
    const most = this.#chance(60) ? 140 : 3;
    return {
      compare: several(() => this.#compare(), this.#chance(60) ? 140 : 2),
      success: several(() => this.#operation(depth), most),
      failure: several(() => this.#operation(depth), 3),
    };
  }

  #compare(): MessageInitShape<typeof pb.CompareSchema> {
    const revision = BigInt(this.#random.below(this.revision + 1));
    const union = this.#pick([
      { target: 0, targetUnion: { case: 'version', value: BigInt(this.#random.below(4)) } },
      { target: 1, targetUnion: { case: 'createRevision', value: revision } },
      { target: 2, targetUnion: { case: 'modRevision', value: revision } },
      { target: 3, targetUnion: { case: 'value', value: bytes(this.#pick(values)) } },
      { target: 4, targetUnion: { case: 'lease', value: this.#lease() } },
      { target: this.#pick([0, 1, 2, 3, 4] as const), targetUnion: { case: undefined } },
    ] as const);
    return {
      ...union,
      key: this.#key(),
      rangeEnd: this.#chance(4) ? this.#end() : bytes(''),
      result: this.#pick([0, 0, 1, 2, 3]),
    };
  }

  #operation(depth: number): MessageInitShape<typeof pb.RequestOpSchema> {
    const roll = this.#random.below(20);
    if (roll < 7) return { request: { case: 'requestPut', value: this.#put() } };
    if (roll < 13) return { request: { case: 'requestRange', value: this.#range() } };
    if (roll < 17) {
      const value = this.#delete();
      // Avoid open-ended deletes, on which the two servers' states would diverge (see `known.ts`).
      const rangeEnd = value.rangeEnd?.[0] === 0 ? bytes('\xff\xff') : value.rangeEnd!;
      return { request: { case: 'requestDeleteRange', value: { ...value, rangeEnd } } };
    }
    if (roll < 19 && depth > 0) {
      return { request: { case: 'requestTxn', value: this.#txn(depth - 1) } };
    }
    if (this.#chance(10)) return { request: { case: undefined } };
    return { request: { case: 'requestRange', value: { key: this.#key() } } };
  }

  #compaction(): MessageInitShape<typeof pb.CompactionRequestSchema> {
    const revision = BigInt(Math.max(0, this.revision - this.#random.below(60) + 2));
    return { revision, physical: this.#chance(2) };
  }

  #grant(): MessageInitShape<typeof pb.LeaseGrantRequestSchema> {
    const TTL = BigInt(this.#pick([1000, 5000, 100_000, 9_000_000_001]));
    return { ID: this.#pick([1n, 2n, 3n, -5n]), TTL };
  }

  /** A request about users or roles. */
  #access(): AnyRequest {
    const { method } = pb.Auth;
    const name = this.#pick(names);
    const role = this.#chance(8) ? 'root' : this.#pick(names);
    const key = this.#key();
    const rangeEnd = this.#end();
    switch (this.#random.below(19)) {
      case 0: {
        const password = 'secret';
        return ask(method.userAdd, { name, password });
      }
      case 1:
        return ask(method.userGet, { name });
      case 2:
        return ask(method.userList, {});
      case 3:
        return ask(method.userDelete, { name });
      case 4: {
        const password = 'other';
        return ask(method.userChangePassword, { name, password });
      }
      case 5:
        return ask(method.userGrantRole, { user: name, role });
      case 6:
        return ask(method.userRevokeRole, { name, role });
      case 7:
        return ask(method.roleAdd, { name: role });
      case 8:
        return ask(method.roleGet, { role });
      case 9:
        return ask(method.roleList, {});
      case 10:
        return ask(method.roleDelete, { role });
      case 11:
      case 13: {
        const permType = this.#pick([0, 1, 2] as const);
        // etcd can keep two grants of one range if another has the same start, so the starts differ.
        const [from, to] = this.#pick([
          ['ab', ''],
          ['a\0', 'b'],
          ['b', '\0'],
          ['aa', 'c'],
          ['b', 'a'],
        ]);
        const range = { key: bytes(from!), rangeEnd: bytes(to!) };
        const perm = create(authpb.PermissionSchema, { permType, ...range });
        const given = this.#chance(10) ? {} : { perm };
        return ask(method.roleGrantPermission, { name: role, ...given });
      }
      case 12: {
        return ask(method.roleRevokePermission, { role, key, rangeEnd });
      }
      case 14:
        return ask(method.authStatus, {});
      case 15:
      case 16:
        return ask(method.authEnable, {});
      case 17:
        return ask(method.authDisable, {});
      default: {
        const password = this.#pick(['secret', 'other']);
        return ask(method.authenticate, { name, password });
      }
    }
  }
}

export function ask<Input extends DescMessage>(
  method: DescMethod & { readonly input: Input },
  init: MessageInitShape<Input>,
): AnyRequest {
  const json = toJson(method.input, create(method.input, init), { useProtoFieldName: true });
  return { method, json: json as AnyRequest['json'] };
}
