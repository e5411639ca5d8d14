import { expect, test } from 'vitest';
import { crypto } from '../../test/backup/crypto.ts';
import { Logins } from './logins.ts';
import type { TokenSigner } from './tokens.ts';

/** Logins over a machine whose password hashes the test replaces directly, as a snapshot does. */
function setUp(signer?: TokenSigner) {
  const hashes = new Map([
    ['ann', Uint8Array.of(1)],
    ['bob', Uint8Array.of(2)],
  ]);
  const listeners: { applied?: (applied: unknown) => void; replaced?: () => void } = {};
  const user = (name: string) => ({ passwordHash: hashes.get(name) });
  const machine = {
    rules: { enabled: true, revision: 5, user },
    appliedIndex: 1,
    onApplied: (applied: () => void) => Object.assign(listeners, { applied }),
    onReplaced: (replaced: () => void) => Object.assign(listeners, { replaced }),
  };
  const propose = async (command: unknown) => {
    listeners.applied!({ command, index: 1 });
    return 1;
  };
  const clock = { monotonicMs: () => 0, wallMs: () => 0 };
  const init = { proposer: { propose }, machine, clock, crypto, token: { signer } };
  return { logins: new Logins(init as never), hashes, listeners, rules: machine.rules };
}

test('a snapshot revokes the tokens of the users whose passwords it changes', async () => {
  const { logins, hashes, listeners } = setUp();
  const ann = await logins.issue('ann', hashes.get('ann')!, {});
  const bob = await logins.issue('bob', hashes.get('bob')!, {});
  hashes.set('ann', Uint8Array.of(3)).set('bob', Uint8Array.of(2));
  listeners.replaced!();
  expect(() => logins.identify({ token: ann })).toThrow('unknown or has expired');
  expect(logins.identify({ token: bob })).toMatchObject({ user: 'bob' });
});

test('no JWT is issued for a password that changed while it was checked', async () => {
  const { logins, hashes } = setUp({ algorithm: 'HS256', sign: (b) => b, verify: () => true });
  const checked = hashes.get('ann')!;
  await expect(logins.issue('ann', checked, {})).resolves.toContain('.');
  hashes.set('ann', Uint8Array.of(3));
  await expect(logins.issue('ann', checked, {})).rejects.toMatchObject({
    code: 'authentication-failed',
  });
});

test('a JWT is not renewed after its user was added again with the same hash', async () => {
  const signer = { algorithm: 'HS256', sign: (bytes: Uint8Array) => bytes, verify: () => true };
  const { logins, hashes, listeners, rules } = setUp(signer);
  const caller = await logins.identify({
    token: await logins.issue('ann', hashes.get('ann')!, {}),
  });
  rules.revision++;
  expect(logins.renewed(caller)).toMatchObject({ revision: 6 });
  for (const type of ['user-delete', 'user-add']) {
    rules.revision++;
    listeners.applied!({ command: { type: 'auth', command: { type, name: 'ann' } } });
  }
  expect(logins.renewed(caller)).toMatchObject({ revision: 5 });
});
