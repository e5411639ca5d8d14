/** Console calls for users, roles and permissions. The store enforces authorization. */
import { hasCode } from '../base/has-code.ts';
import type { CallOptions, Kv, Permission } from '../kv/api.ts';
import type { StoreCall, StoreCalls } from './call.ts';
import type { Fields } from './fields.ts';
import { pageOf } from './paging.ts';
import type { KeyPermission, RoleState, UserState } from './protocol.ts';
import { checkSeen, stampOf } from './stamps.ts';

export const accessCalls: StoreCalls = {
  users: {
    needs: 'read',
    run: async (fields, { kv, options }) =>
      pageOf(await kv.userList(options), fields, (name) =>
        userOf(kv, name, options).catch(ifDeleted),
      ),
  },
  roles: {
    needs: 'read',
    run: async (fields, { kv, options }) =>
      pageOf(await kv.roleList(options), fields, (name) =>
        roleOf(kv, name, options).catch(ifDeleted),
      ),
  },
  'role-names': { needs: 'read', run: (_fields, { kv, options }) => kv.roleList(options) },

  'enable-access': change((kv, _fields, options) => kv.authEnable(options)),
  'disable-access': change((kv, _fields, options) => kv.authDisable(options)),
  'add-user': change((kv, fields, options) =>
    kv.userAdd({ ...nameAndPassword(fields), noPassword: false }, options),
  ),
  'delete-user': change(
    (kv, fields, options) => kv.userDelete(fields.text('name'), options),
    userOf,
  ),
  'change-password': change((kv, fields, options) =>
    kv.userChangePassword(nameAndPassword(fields), options),
  ),
  'grant-role': change((kv, fields, options) =>
    kv.userGrantRole({ user: fields.text('name'), role: fields.text('role') }, options),
  ),
  'revoke-role': change((kv, fields, options) =>
    kv.userRevokeRole({ user: fields.text('name'), role: fields.text('role') }, options),
  ),
  'add-role': change((kv, fields, options) => kv.roleAdd(fields.text('name'), options)),
  'delete-role': change(
    (kv, fields, options) => kv.roleDelete(fields.text('name'), options),
    roleOf,
  ),
  'grant-permission': change((kv, fields, options) => {
    const type = fields.oneOf('type', ['read', 'write', 'read-write']);
    const permission = { type, key: fields.bytes('key'), rangeEnd: fields.bytes('end') };
    return kv.roleGrantPermission({ role: fields.text('name'), permission }, options);
  }),
  'revoke-permission': change((kv, fields, options) => {
    const keys = { key: fields.bytes('key'), rangeEnd: fields.bytes('end') };
    return kv.roleRevokePermission({ role: fields.text('name'), ...keys }, options);
  }, roleOf),
};

async function userOf(kv: Kv, name: string, options: CallOptions): Promise<UserState> {
  const roles = await kv.userGet(name, options);
  return { name, roles, stamp: stampOf(roles) };
}

async function roleOf(kv: Kv, name: string, options: CallOptions): Promise<RoleState> {
  const permissions = (await kv.roleGet(name, options)).map(keyPermission);
  return { name, permissions, stamp: stampOf(permissions) };
}

function ifDeleted(error: unknown): undefined {
  if (hasCode(error, 'user-not-found') || hasCode(error, 'role-not-found')) return undefined;
  throw error;
}

/** @param current reads the subject again just before, because etcd's commands take no condition */
function change(
  run: (kv: Kv, fields: Fields, options: CallOptions) => Promise<void>,
  current?: typeof userOf | typeof roleOf,
): StoreCall {
  return {
    needs: 'write',
    async run(fields, { kv, options }) {
      const found = await current?.(kv, fields.text('name'), options);
      if (found !== undefined) checkSeen(fields, found.stamp, `"${found.name}"`);
      await run(kv, fields, options);
      return {};
    },
  };
}

function nameAndPassword(fields: Fields) {
  return { name: fields.text('name'), password: fields.text('password'), hashedPassword: '' };
}

/** Converts a permission to its JSON form. */
export function keyPermission({ type, key, rangeEnd }: Permission): KeyPermission {
  return { type, key: key.toBase64(), end: rangeEnd.toBase64() };
}
