/** The Access view: users, roles, permissions and the access control switch. */
import type { ComponentChildren } from 'preact';
import { useState } from 'preact/hooks';
import type { AccessRules } from '../../src/console/protocol.ts';
import { Notice, Section } from '../parts/basics.tsx';
import { useQuery } from '../state/query.ts';
import { mayAdminister } from '../state/session.ts';
import { words } from '../words/words.ts';
import { type AccessChange, AccessDialog } from './access-dialogs.tsx';
import { rangeText } from './range-text.ts';

export function Access() {
  const text = words.value;
  const { value: rules, problem } = useQuery<AccessRules>('access');
  const [change, setChange] = useState<AccessChange>();
  if (problem !== undefined) return <Notice kind="bad">{problem.message}</Notice>;
  if (rules === undefined) return <p class="empty">{text.loading}</p>;
  const changeButton = (
    requested: AccessChange,
    label: string,
    styleClass = 'plain',
  ): ComponentChildren =>
    mayAdminister.value && (
      <button type="button" class={`button ${styleClass}`} onClick={() => setChange(requested)}>
        {label}
      </button>
    );
  return (
    <div class="stack">
      <Notice kind={rules.enabled ? 'plain' : 'warn'}>
        <span>{rules.enabled ? text.accessOn : text.accessOff}</span>
        {changeButton(
          { kind: rules.enabled ? 'disable' : 'enable' },
          rules.enabled ? text.turnOff : text.turnOn,
          '',
        )}
      </Notice>
      <Section title={text.users} tools={changeButton({ kind: 'add-user' }, text.addUser, '')}>
        {rules.users.length === 0 && <p class="empty">{text.noUsers}</p>}
        <ul class="rows">
          {rules.users.map(({ name, roles }) => (
            <li key={name}>
              <strong>{name}</strong>
              <span class="chips">
                {roles.map((role) => (
                  <Chip
                    key={role}
                    label={role}
                    remove={() => setChange({ kind: 'revoke-role', name, role })}
                  />
                ))}
                {changeButton({ kind: 'grant-role', name }, text.grantRole)}
              </span>
              <span class="tools">
                {changeButton({ kind: 'change-password', name }, text.newPassword)}
                {changeButton({ kind: 'delete-user', name }, text.delete)}
              </span>
            </li>
          ))}
        </ul>
      </Section>
      <Section title={text.roles} tools={changeButton({ kind: 'add-role' }, text.addRole, '')}>
        {rules.roles.length === 0 && <p class="empty">{text.noRoles}</p>}
        <ul class="rows">
          {rules.roles.map(({ name, permissions }) => (
            <li key={name}>
              <strong>{name}</strong>
              <span class="chips">
                {name === 'root' && <span class="soft">{text.fullAccess}</span>}
                {permissions.map((permission) => (
                  <Chip
                    key={`${permission.key} ${permission.end}`}
                    label={`${text.permissions[permission.type]} ${rangeText(permission)}`}
                    remove={() => setChange({ kind: 'revoke-permission', name, permission })}
                  />
                ))}
                {name !== 'root' && changeButton({ kind: 'grant-permission', name }, text.allow)}
              </span>
              <span class="tools">{changeButton({ kind: 'delete-role', name }, text.delete)}</span>
            </li>
          ))}
        </ul>
      </Section>
      {change !== undefined && (
        <AccessDialog change={change} rules={rules} close={() => setChange(undefined)} />
      )}
    </div>
  );
}

/** A granted role or permission, with a button that revokes it. */
function Chip({ label, remove }: { readonly label: string; readonly remove: () => void }) {
  const text = words.value;
  return (
    <span class="chip">
      {label}
      {mayAdminister.value && (
        <button type="button" class="take-back" aria-label={text.revoke(label)} onClick={remove}>
          ×
        </button>
      )}
    </span>
  );
}
