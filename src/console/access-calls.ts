/** Console calls for users, roles and permissions. The store enforces authorization. */
import type { CallOptions, Kv, Permission } from '../kv/api.ts';
import type { StoreCall, StoreCalls } from './call.ts';
import type { Fields } from './fields.ts';
import { type AccessRules, itemsMax, type KeyPermission } from './protocol.ts';

export const accessCalls: StoreCalls = {
  access: {
    needs: 'read',
    async run(_fields, { kv, options }): Promise<AccessRules> {
      const [users, roles] = await Promise.all([kv.userList(options), kv.roleList(options)]);
      return {
        enabled: kv.accessControl,
        users: await Promise.all(
          users.slice(0, itemsMax).map(async (name) => {
            return { name, roles: await kv.userGet(name, options) };
          }),
        ),
        roles: await Promise.all(
          roles.slice(0, itemsMax).map(async (name) => {
            const permissions = await kv.roleGet(name, options);
            return { name, permissions: permissions.map(keyPermission) };
          }),
        ),
      };
    },
  },

  'enable-access': change((kv, _fields, options) => kv.authEnable(options)),
  'disable-access': change((kv, _fields, options) => kv.authDisable(options)),
  'add-user': change((kv, fields, options) =>
    kv.userAdd({ ...nameAndPassword(fields), noPassword: false }, options),
  ),
  'delete-user': change((kv, fields, options) => kv.userDelete(fields.text('name'), options)),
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
  'delete-role': change((kv, fields, options) => kv.roleDelete(fields.text('name'), options)),
  'grant-permission': change((kv, fields, options) => {
    const type = fields.oneOf('type', ['read', 'write', 'read-write']);
    const permission = { type, key: fields.bytes('key'), rangeEnd: fields.bytes('end') };
    return kv.roleGrantPermission({ role: fields.text('name'), permission }, options);
  }),
  'revoke-permission': change((kv, fields, options) => {
    const keys = { key: fields.bytes('key'), rangeEnd: fields.bytes('end') };
    return kv.roleRevokePermission({ role: fields.text('name'), ...keys }, options);
  }),
};

function change(run: (kv: Kv, fields: Fields, options: CallOptions) => Promise<void>): StoreCall {
  return {
    needs: 'write',
    async run(fields, { kv, options }) {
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
