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

/** Passwords with a cheap hash, with a count of the computations. */
function cheapPasswords() {
  const counts = { hashes: 0 };
  const cheap = Object.assign(Object.create(crypto), {
    scrypt({ password }: { password: Uint8Array }, answer: (hash: Uint8Array) => void) {
      counts.hashes++;
      setImmediate(answer, crypto.sha256(password));
    },
  });
  const passwords = new Passwords({ crypto: cheap, clock: { monotonicMs: () => 0 } as Clock });
  const userWith = async (password: string) => {
    const passwordHash = await passwords.hash(password);
    const user = { name: 'user', passwordHash, noPassword: false, roles: [] };
    return (guess: string, name = 'user') => passwords.check(name, guess, { user, users: [user] });
  };
  return { counts, userWith };
}

const times = <T>(length: number, make: (at: number) => T) =>
  Array.from({ length }, (_, at) => make(at));

it('checks a fleet that logs in at once, or retries an old password, only once', async () => {
  const { counts, userWith } = cheapPasswords();
  const check = await userWith('new');
  counts.hashes = 0;
  for (let i = 0; i < 100; i++) expect(await check('old')).toBe(false);
  expect(await Promise.all(times(2_000, () => check('new')))).not.toContain(false);
  expect(counts.hashes).toBe(2);
});

it('accepts a new password although it was wrong before, and the limit was reached', async () => {
  const { userWith } = cheapPasswords();
  const before = await userWith('old');
  await Promise.allSettled([before('new'), ...times(30, (at) => before(`guess ${at}`))]);
  expect(await (await userWith('new'))('new')).toBe(true);
});

it('bounds the work of concurrent guesses, for one name and for many', async () => {
  const { counts, userWith } = cheapPasswords();
  const check = await userWith('secret');
  counts.hashes = 0;
  await Promise.allSettled(times(500, (at) => check(`guess ${at}`)));
  expect(counts.hashes).toBe(20);
  const outcomes = await Promise.allSettled(times(2_000, (at) => check('secret', `user ${at}`)));
  expect(outcomes.filter(({ status }) => status === 'fulfilled')).toHaveLength(1_026);
  expect(await check('secret', 'user 1999')).toBe(true);
});
