/** Dialogs that change users, roles and permissions. */
import { useState } from 'preact/hooks';
import type { KeyPermission, UserState } from '../../src/console/protocol.ts';
import { Dialog } from '../parts/dialog.tsx';
import { Check, PasswordField, Select, TextField, useKeyField } from '../parts/inputs.tsx';
import { QueryProblem } from '../parts/query-problem.tsx';
import { rangeOfPrefix } from '../state/key-ranges.ts';
import { useQuery } from '../state/query.ts';
import { call } from '../state/server.ts';
import { words } from '../words/words.ts';

/** Adds a user, or sets the password of an existing one. */
export function Password({ user: existingName }: { readonly user?: string }) {
  const text = words.value;
  const [name, setName] = useState(existingName ?? '');
  const [password, setPassword] = useState('');
  const run = async (): Promise<void> => {
    await call(existingName === undefined ? 'add-user' : 'change-password', { name, password });
  };
  const title = existingName === undefined ? text.addUser : text.newPasswordOf(existingName);
  return (
    <Dialog title={title} action={existingName === undefined ? text.create : text.save} run={run}>
      {existingName === undefined && (
        <TextField label={text.name} value={name} change={setName} required />
      )}
      <PasswordField label={text.password} value={password} change={setPassword} />
    </Dialog>
  );
}

export function NewRole() {
  const text = words.value;
  const [name, setName] = useState('');
  const run = async (): Promise<void> => {
    await call('add-role', { name });
  };
  return (
    <Dialog title={text.addRole} action={text.create} run={run}>
      <TextField label={text.name} value={name} change={setName} required />
    </Dialog>
  );
}

export function GrantRole({ user: { name, roles: own } }: { readonly user: UserState }) {
  const text = words.value;
  const { value: all, problem } = useQuery<readonly string[]>('role-names');
  const options = (all ?? []).filter((role) => !own.includes(role));
  // The root role can be granted even if it was never created.
  if (!options.includes('root') && !own.includes('root')) options.push('root');
  const [role, choose] = useState('');
  const run = async (): Promise<void> => {
    if (role === '') throw new Error(text.chooseRole);
    await call('grant-role', { name, role });
  };
  return (
    <Dialog title={text.grantRoleTo(name)} action={text.grantRole} run={run}>
      <Select
        label={text.role}
        options={[['', '…'], ...options.map((each) => [each, each] as const)]}
        chosen={role}
        choose={choose}
      />
      <QueryProblem problem={problem} />
    </Dialog>
  );
}

export function GrantPermission({ name }: { readonly name: string }) {
  const text = words.value;
  const [type, chooseType] = useState<KeyPermission['type']>('read-write');
  const [isPrefix, setPrefix] = useState(true);
  const [bytes, keyField] = useKeyField(text.key);
  const [isAll, setAll] = useState(false);
  const run = async (): Promise<void> => {
    const range = isPrefix ? rangeOfPrefix(bytes) : { key: bytes.toBase64(), end: '' };
    // All keys start at the lowest one, a zero byte.
    await call('grant-permission', {
      name,
      type,
      ...(isAll ? { key: 'AA==', end: 'AA==' } : range),
    });
  };
  return (
    <Dialog title={text.allowTo(name)} action={text.allow} run={run}>
      <Select
        label={text.permission}
        options={(['read', 'write', 'read-write'] as const).map((each) => {
          return [each, text.permissions[each]] as const;
        })}
        chosen={type}
        choose={chooseType}
      />
      {!isAll && keyField}
      {!isAll && <Check label={text.withPrefix} checked={isPrefix} change={setPrefix} />}
      <Check label={text.wholeStore} checked={isAll} change={setAll} />
    </Dialog>
  );
}
