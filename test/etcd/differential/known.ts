/**
 * The intended differences between Quorate and Debian's etcd 3.4, each with its reason. A test
 * keeps them in sync with the table in docs/reference/etcd-differences.md. The generator avoids requests that
 * would make the two servers' states diverge; those are tested separately.
 */
import { create } from '@bufbuild/protobuf';
import { methodOf } from '../../../src/etcd/methods.ts';
import * as authpb from '../../../src/etcd/proto/gen/authpb/auth_pb.ts';
import * as pb from '../../../src/etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { Answer } from './compare.ts';
import type { AnyRequest } from './requests.ts';

export interface Known {
  /** The name used in the documentation's table. */
  readonly name: string;
  /** Whether this known difference explains a mismatch found for a generated request. */
  readonly covers?: (
    request: AnyRequest,
    answers: { readonly theirs: Answer; readonly ours: Answer },
  ) => boolean;
  /** An example request, with the start of each server's error text. No text means success. */
  readonly example: {
    readonly request: AnyRequest;
    readonly theirs: string;
    readonly ours: string;
  };
}

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, 'latin1'));
const auth = pb.Auth.method;

const withoutPermission: AnyRequest = {
  method: methodOf(auth.roleGrantPermission) as never,
  request: create(pb.AuthRoleGrantPermissionRequestSchema, { name: 'none' }),
};

export const known: readonly Known[] = [
  {
    name: 'a role grant with no permission field',
    covers: ({ method }, { ours }) =>
      method.path.endsWith('/RoleGrantPermission') &&
      ours.message === 'etcdserver: permission not given',
    example: {
      request: withoutPermission,
      theirs: 'etcdserver: role name not found',
      ours: 'etcdserver: permission not given',
    },
  },
  {
    name: 'a permission for a range that ends before it begins',
    example: {
      request: {
        method: methodOf(auth.roleGrantPermission) as never,
        request: create(pb.AuthRoleGrantPermissionRequestSchema, {
          name: 'none',
          perm: create(authpb.PermissionSchema, { key: bytes('b'), rangeEnd: bytes('a') }),
        }),
      },
      theirs: 'etcdserver: role name not found',
      ours: 'etcdserver: invalid auth management',
    },
  },
  {
    name: 'an open-ended delete that overlaps a put',
    example: {
      request: {
        method: methodOf(pb.KV.method.txn) as never,
        request: create(pb.TxnRequestSchema, {
          success: [
            { request: { case: 'requestPut', value: { key: bytes('k') } } },
            {
              request: {
                case: 'requestDeleteRange',
                value: { key: bytes('a'), rangeEnd: bytes('\0') },
              },
            },
          ],
        }),
      },
      theirs: '',
      ours: 'etcdserver: duplicate key given in txn request',
    },
  },
  {
    name: 'an invalid sort order or target',
    example: {
      request: {
        method: methodOf(pb.KV.method.range) as never,
        request: create(pb.RangeRequestSchema, { key: bytes('a'), sortOrder: 7 as never }),
      },
      theirs: '',
      ours: 'etcdserver: invalid sort option',
    },
  },
  {
    name: 'a method of a later version',
    example: {
      request: {
        method: methodOf(auth.authStatus) as never,
        request: create(pb.AuthStatusRequestSchema),
      },
      theirs: 'unknown method AuthStatus for service etcdserverpb.Auth',
      ours: '',
    },
  },
];

export function isKnown(
  request: AnyRequest,
  answers: { readonly theirs: Answer; readonly ours: Answer },
): boolean {
  return known.some(({ covers }) => covers?.(request, answers));
}
