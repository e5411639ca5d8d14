/** Reads a client's own permissions, which etcd reveals to every user. */
import { create } from '@bufbuild/protobuf';
import { hasCode } from '../../../base/has-code.ts';
import { methodOf } from '../../../etcd/methods.ts';
import * as pb from '../../../etcd/proto/gen/etcdserverpb/rpc_pb.ts';
import type { AttemptLimits, BackendUser } from '../backend.ts';
import type { EtcdConnections } from './etcd-connections.ts';

const methods = {
  status: methodOf(pb.Auth.method.authStatus),
  user: methodOf(pb.Auth.method.userGet),
  role: methodOf(pb.Auth.method.roleGet),
};
/** By their number on the wire. */
const permissionTypes = ['read', 'write', 'read-write'] as const;

/** Undefined while authentication is disabled. */
export async function etcdUser(
  connections: EtcdConnections,
  name: string,
  limits: AttemptLimits,
): Promise<BackendUser | undefined> {
  try {
    const request = create(pb.AuthStatusRequestSchema);
    if (!(await connections.unary(methods.status, request, limits)).enabled) return undefined;
  } catch (error) {
    // Once it is enabled, etcd tells only root.
    if (!hasCode(error, 'access-denied')) throw error;
  }
  const request = create(pb.AuthUserGetRequestSchema, { name });
  const { roles } = await connections.unary(methods.user, request, limits);
  if (roles.includes('root')) return { name, everything: true, permissions: [] };
  const granted = await Promise.all(
    roles.map((role) =>
      connections.unary(methods.role, create(pb.AuthRoleGetRequestSchema, { role }), limits),
    ),
  );
  const permissions = granted
    .flatMap(({ perm }) => perm)
    .map(({ permType, key, rangeEnd }) => ({ type: permissionTypes[permType]!, key, rangeEnd }));
  return { name, everything: false, permissions };
}
