/**
 * The application's callbacks see its additions to `Object.prototype`, even when a member calls
 * them.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { checkPrototypes } from '../../../src/base/prototypes.ts';
import { machine } from '../../../src/index.ts';
import { openStore } from '../../../src/store.ts';

it("additions to Object.prototype are visible inside state machine commands and on members' tags", async () => {
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-'));
  Object.defineProperty(Object.prototype, 'added', { value: 1, configurable: true });
  onTestFinished(async () => {
    Reflect.deleteProperty(Object.prototype, 'added');
    checkPrototypes();
    await rm(dataDir, { recursive: true, force: true });
  });
  // A reopened member reads its tags from disk.
  await (await openStore({ name: 'a', dataDir })).close();
  const store = await openStore({ name: 'a', dataDir });
  try {
    const { member } = store.served!;
    const commands = { read: (): unknown => Reflect.get({}, 'added') };
    const group = await member.group('own', machine({ state: {}, commands }));
    const inTags: unknown = Reflect.get(member.members()[0]!.tags, 'added');
    expect([await group.commands.read(), inTags]).toEqual([1, 1]);
  } finally {
    await store.close();
  }
});
