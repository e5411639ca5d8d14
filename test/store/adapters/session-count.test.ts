/** `length()` of a session store. */
import { promisify } from 'node:util';
import session from 'express-session';
import { expect, it } from 'vitest';
import { type SessionMethods, sessionStore } from '../../../src/express-session.ts';
import { memoryStore } from '../../../src/store.ts';

it('counts the live sessions of its prefix, but no expired one whose record is still stored', async () => {
  await using store = memoryStore();
  const open = (options: object) =>
    sessionStore(session, store, options) as never as SessionMethods;
  const [brief, lasting] = [open({ ttlMs: 1_000 }), open({ ttlMs: 60_000 })];
  await promisify(brief.set)('brief', {});
  for (const id of ['first', 'second', '__proto__']) await promisify(lasting.set)(id, {});
  await promisify(open({ prefix: 'other/' }).set)('other', {});
  expect(await promisify(lasting.length)()).toBe(4);
  await store.advance(2_000);
  expect(await store.get('sessions/brief')).toBeDefined();
  expect(await promisify(lasting.length)()).toBe(3);
});
