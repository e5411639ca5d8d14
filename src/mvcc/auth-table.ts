/** The storage layout of access rules: one row of metadata, and one for each user and role. */
import { type ByteReader, ByteWriter } from '../base/binary.ts';

export type PermissionType = 'read' | 'write' | 'read-write';

export interface AuthPermission {
  readonly type: PermissionType;
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface AuthUser {
  readonly name: string;
  /** Empty if the user cannot log in by password. */
  readonly passwordHash: Uint8Array;
  readonly noPassword: boolean;
  /** The names of the user's roles, sorted. */
  readonly roles: readonly string[];
}

export interface AuthRole {
  readonly name: string;
  /** Sorted by key and range end. */
  readonly permissions: readonly AuthPermission[];
}

/** The storage for access rules. Writes are part of the command being applied. */
export interface AuthTable {
  range(range: {
    readonly from: Uint8Array;
    readonly to: Uint8Array;
  }): Iterable<{ readonly key: Uint8Array; readonly value: Uint8Array }>;
  put(key: Uint8Array, value: Uint8Array): void;
  remove(key: Uint8Array): void;
}

/** The first byte of this table's keys. The second byte is the row type. */
export const authKeyPrefix = 0xe0;
export const authRows = { facts: 0, user: 1, role: 2 } as const;
const permissionTypes: readonly PermissionType[] = ['read', 'write', 'read-write'];

export function authRowKey(row: number, name: string): Uint8Array {
  const bytes = new TextEncoder().encode(name);
  const key = new Uint8Array(2 + bytes.length);
  key[0] = authKeyPrefix;
  key[1] = row;
  key.set(bytes, 2);
  return key;
}

export function encodeAuthMetadata(metadata: {
  readonly enabled: boolean;
  readonly revision: number;
}): Uint8Array {
  return new ByteWriter(16).flag(metadata.enabled).number(metadata.revision).finish();
}

export function encodeUser({ passwordHash, noPassword, roles }: AuthUser): Uint8Array {
  const writer = new ByteWriter().bytes(passwordHash).flag(noPassword).number(roles.length);
  for (const role of roles) writer.bytes(new TextEncoder().encode(role));
  return writer.finish();
}

export function decodeUser(name: string, reader: ByteReader): AuthUser {
  const passwordHash = reader.bytes().slice();
  const noPassword = reader.flag();
  const roles = reader.list(1, () => new TextDecoder().decode(reader.bytes()));
  return { name, passwordHash, noPassword, roles };
}

export function encodeRole({ permissions }: AuthRole): Uint8Array {
  const writer = new ByteWriter().number(permissions.length);
  for (const { type, key, rangeEnd } of permissions) {
    writer.byte(permissionTypes.indexOf(type)).bytes(key).bytes(rangeEnd);
  }
  return writer.finish();
}

export function decodeRole(name: string, reader: ByteReader): AuthRole {
  const permissions = reader.list(3, () => {
    const type = permissionTypes[reader.byte()]!;
    return { type, key: reader.bytes().slice(), rangeEnd: reader.bytes().slice() };
  });
  return { name, permissions };
}
