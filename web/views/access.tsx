/** The Access view: users, roles, permissions and the access control switch. */
import type { Paged, RoleState, UserState } from '../../src/console/protocol.ts';
import { ActionButton, DialogButton } from '../parts/action.tsx';
import { Notice, Section } from '../parts/basics.tsx';
import { Dialog, openDialog } from '../parts/dialog.tsx';
import { Pages, usePages } from '../parts/pages.tsx';
import { call } from '../state/server.ts';
import { mayAdminister, session } from '../state/session.ts';
import { words } from '../words/words.ts';
import { GrantPermission, GrantRole, NewRole, Password } from './access-dialogs.tsx';
import { rangeText } from './range-text.ts';

export function Access() {
  const text = words.value;
  const users = usePages<Paged<UserState>>('users');
  const roles = usePages<Paged<RoleState>>('roles');
  const isOn = session.value?.accessControl;
  const may = mayAdminister.value;
  return (
    <div class="stack">
      <Notice kind={isOn ? 'plain' : 'warn'}>
        <span>{isOn ? text.accessOn : text.accessOff}</span>
        {may && (
          <ActionButton
            label={isOn ? text.turnOff : text.turnOn}
            title={isOn ? text.turnOffConfirm : text.turnOnConfirm}
            explanation={isOn ? text.turnOffHint : text.turnOnHint}
            run={() => call(isOn ? 'disable-access' : 'enable-access')}
          />
        )}
      </Notice>
      <Section
        title={text.users}
        tools={
          may && (
            <DialogButton label={text.addUser}>
              <Password />
            </DialogButton>
          )
        }
      >
        <Pages pages={users} empty={text.noUsers}>
          {(items) => (
            <ul class="rows">
              {items.map((user) => (
                <User key={user.name} user={user} />
              ))}
            </ul>
          )}
        </Pages>
      </Section>
      <Section
        title={text.roles}
        tools={
          may && (
            <DialogButton label={text.addRole}>
              <NewRole />
            </DialogButton>
          )
        }
      >
        <Pages pages={roles} empty={text.noRoles}>
          {(items) => (
            <ul class="rows">
              {items.map((role) => (
                <Role key={role.name} role={role} />
              ))}
            </ul>
          )}
        </Pages>
      </Section>
    </div>
  );
}

function User({ user }: { readonly user: UserState }) {
  const text = words.value;
  const { name, roles } = user;
  const may = mayAdminister.value;
  return (
    <li>
      <strong>{name}</strong>
      <span class="chips">
        {roles.map((role) => (
          <Chip
            key={role}
            label={role}
            owner={name}
            remove={() => call('revoke-role', { name, role })}
          />
        ))}
        {may && (
          <DialogButton isPlain label={text.grantRole}>
            <GrantRole user={user} />
          </DialogButton>
        )}
      </span>
      <span class="tools">
        {may && (
          <DialogButton isPlain label={text.newPassword}>
            <Password user={name} />
          </DialogButton>
        )}
        <Delete kind="user" subject={user} />
      </span>
    </li>
  );
}

function Role({ role }: { readonly role: RoleState }) {
  const text = words.value;
  const { name, permissions, stamp: seen } = role;
  return (
    <li>
      <strong>{name}</strong>
      <span class="chips">
        {name === 'root' && <span class="soft">{text.fullAccess}</span>}
        {(name === 'root' ? [] : permissions).map(({ type, key, end }) => (
          <Chip
            key={`${key} ${end}`}
            label={`${text.permissions[type]} ${rangeText({ key, end })}`}
            owner={name}
            remove={() => call('revoke-permission', { name, key, end, seen })}
          />
        ))}
        {name !== 'root' && mayAdminister.value && (
          <DialogButton isPlain label={text.allow}>
            <GrantPermission name={name} />
          </DialogButton>
        )}
      </span>
      <span class="tools">
        <Delete kind="role" subject={role} />
      </span>
    </li>
  );
}

function Delete({ kind, subject }: { kind: 'user' | 'role'; subject: UserState | RoleState }) {
  const text = words.value;
  const { name, stamp: seen } = subject;
  if (!mayAdminister.value || (name === 'root' && session.value?.accessControl)) return null;
  return (
    <ActionButton
      isPlain
      isDangerous
      label={text.delete}
      title={text.deleteConfirm(name)}
      explanation={text.deleteHint}
      run={() => call(`delete-${kind}`, { name, seen })}
    />
  );
}

/** A granted role or permission, with a button that revokes it. */
function Chip({
  label,
  owner,
  remove,
}: {
  label: string;
  owner: string;
  remove: () => Promise<unknown>;
}) {
  const text = words.value;
  const ask = (): void =>
    openDialog(
      <Dialog title={text.revoke(label)} action={text.remove} isDangerous run={remove}>
        <p>{owner}</p>
      </Dialog>,
    );
  return (
    <span class="chip">
      {label}
      {mayAdminister.value && (
        <button type="button" class="take-back" aria-label={text.revoke(label)} onClick={ask}>
          ×
        </button>
      )}
    </span>
  );
}
