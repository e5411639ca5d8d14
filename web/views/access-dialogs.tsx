/** Dialogs that change users, roles and permissions. */
import { useState } from 'preact/hooks';
import type { AccessRules, KeyPermission } from '../../src/console/protocol.ts';
import { Dialog } from '../parts/dialog.tsx';
import { Check, PasswordField, Select, TextField } from '../parts/inputs.tsx';
import { bytesOfLine } from '../state/bytes.ts';
import { rangeOfPrefix } from '../state/key-ranges.ts';
import { call } from '../state/server.ts';
import { loadSession } from '../state/session.ts';
import { words } from '../words/words.ts';
import { rangeText } from './range-text.ts';

/** A change that the user has started but not yet confirmed. */
export type AccessChange =
  | { readonly kind: 'enable' | 'disable' | 'add-user' | 'add-role' }
  | {
      readonly kind:
        | 'delete-user'
        | 'change-password'
        | 'grant-role'
        | 'delete-role'
        | 'grant-permission';
      readonly name: string;
    }
  | { readonly kind: 'revoke-role'; readonly name: string; readonly role: string }
  | {
      readonly kind: 'revoke-permission';
      readonly name: string;
      readonly permission: KeyPermission;
    };

interface Props {
  readonly change: AccessChange;
  readonly rules: AccessRules;
  readonly close: () => void;
}

export function AccessDialog({ change, rules, close }: Props) {
  switch (change.kind) {
    case 'add-user':
    case 'change-password':
      return <Password change={change} close={close} />;
    case 'add-role':
      return <NewRole close={close} />;
    case 'grant-role':
      return <GrantRole name={change.name} rules={rules} close={close} />;
    case 'grant-permission':
      return <GrantPermission name={change.name} close={close} />;
    default:
      return <Confirm change={change} close={close} />;
  }
}

/** The dialog for changes that need only a confirmation. */
function Confirm({ change, close }: Pick<Props, 'change' | 'close'>) {
  const text = words.value;
  const [title, explanation, fields] = ((): readonly [string, string, Record<string, string>] => {
    switch (change.kind) {
      case 'enable':
        return [text.turnOnConfirm, text.turnOnHint, {}];
      case 'disable':
        return [text.turnOffConfirm, text.turnOffHint, {}];
      case 'revoke-role':
        return [text.revoke(change.role), change.name, { name: change.name, role: change.role }];
      case 'revoke-permission': {
        const { key, end } = change.permission;
        const title = text.revoke(rangeText(change.permission));
        return [title, change.name, { name: change.name, key, end }];
      }
      default: {
        const { name } = change as { readonly name: string };
        return [text.deleteConfirm(name), text.deleteHint, { name }];
      }
    }
  })();
  const isSwitch = change.kind === 'enable' || change.kind === 'disable';
  const run = async (): Promise<void> => {
    await call(isSwitch ? `${change.kind}-access` : change.kind, fields);
    // Turning access control on or off changes whether a login is required.
    if (isSwitch) await loadSession();
  };
  const action = isSwitch ? (change.kind === 'enable' ? text.turnOn : text.turnOff) : text.remove;
  return (
    <Dialog title={title} action={action} isDangerous={!isSwitch} run={run} close={close}>
      <p>{explanation}</p>
    </Dialog>
  );
}

function Password({ change, close }: Pick<Props, 'change' | 'close'>) {
  const text = words.value;
  const existingName = 'name' in change ? change.name : undefined;
  const [name, setName] = useState(existingName ?? '');
  const [password, setPassword] = useState('');
  const run = async (): Promise<void> => {
    await call(change.kind, { name, password });
  };
  const title = existingName === undefined ? text.addUser : text.newPasswordOf(existingName);
  return (
    <Dialog
      title={title}
      action={existingName === undefined ? text.create : text.save}
      run={run}
      close={close}
    >
      {existingName === undefined && (
        <TextField label={text.name} value={name} change={setName} required />
      )}
      <PasswordField label={text.password} value={password} change={setPassword} />
    </Dialog>
  );
}

function NewRole({ close }: Pick<Props, 'close'>) {
  const text = words.value;
  const [name, setName] = useState('');
  const run = async (): Promise<void> => {
    await call('add-role', { name });
  };
  return (
    <Dialog title={text.addRole} action={text.create} run={run} close={close}>
      <TextField label={text.name} value={name} change={setName} required />
    </Dialog>
  );
}

function GrantRole({ name, rules, close }: Omit<Props, 'change'> & { readonly name: string }) {
  const text = words.value;
  const own = rules.users.find((user) => user.name === name)?.roles ?? [];
  const options = rules.roles.map((role) => role.name).filter((role) => !own.includes(role));
  // The root role can be granted even if it was never created.
  if (!options.includes('root') && !own.includes('root')) options.push('root');
  const [role, choose] = useState(options[0] ?? '');
  const run = async (): Promise<void> => {
    await call('grant-role', { name, role });
  };
  return (
    <Dialog title={text.grantRoleTo(name)} action={text.grantRole} run={run} close={close}>
      <Select
        label={text.role}
        options={options.map((each) => [each, each] as const)}
        chosen={role}
        choose={choose}
      />
    </Dialog>
  );
}

function GrantPermission({ name, close }: Pick<Props, 'close'> & { readonly name: string }) {
  const text = words.value;
  const [type, chooseType] = useState<KeyPermission['type']>('read-write');
  const [key, setKey] = useState('');
  const [isPrefix, setPrefix] = useState(true);
  const run = async (): Promise<void> => {
    const bytes = bytesOfLine(key);
    const range = isPrefix ? rangeOfPrefix(bytes) : { key: bytes.toBase64(), end: '' };
    // An empty key means all keys, so start at the lowest one, a zero byte.
    const first = range.key === '' ? { ...range, key: 'AA==' } : range;
    await call('grant-permission', { name, type, ...first });
  };
  return (
    <Dialog title={text.allowTo(name)} action={text.allow} run={run} close={close}>
      <Select
        label={text.permission}
        options={(['read', 'write', 'read-write'] as const).map((each) => {
          return [each, text.permissions[each]] as const;
        })}
        chosen={type}
        choose={chooseType}
      />
      <TextField label={text.key} value={key} change={setKey} isCode required={!isPrefix} />
      <Check label={text.withPrefix} checked={isPrefix} change={setPrefix} />
    </Dialog>
  );
}
