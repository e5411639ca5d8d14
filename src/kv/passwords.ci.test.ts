import { expect, it } from 'vitest';
import { crypto } from '../../test/backup/crypto.ts';
import type { Clock } from '../ports/clock.ts';
import { Passwords } from './passwords.ts';

it('throttles failed logins for a while, but still accepts a cached correct password', async () => {
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs } as Clock;
  const passwords = new Passwords({ crypto, clock });
  const user = {
    name: 'user',
    passwordHash: await passwords.hash('password'),
    noPassword: false,
    roles: [],
  };
  const check = (password: string): Promise<boolean> =>
    passwords.check('user', password, { user, users: [user] });
  const tooMany = { code: 'too-many-attempts' };

  await expect(check('password')).resolves.toBe(true);
  for (let i = 0; i < 20; i++) await expect(check(`wrong ${i}`)).resolves.toBe(false);
  await expect(check('wrong')).rejects.toMatchObject(tooMany);
  await expect(check('password')).resolves.toBe(true);
  nowMs = 10_001;
  await expect(check('wrong')).resolves.toBe(false);
});
