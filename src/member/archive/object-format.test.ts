import { expect, vi } from 'vitest';
import { fails } from '../../../test/cluster/unit/patterns.ts';
import { cases, test } from '../../../test/cluster/unit/rig.ts';
import { writeUint32 } from '../../base/fixed-numbers.ts';
import { xxhash32Of } from '../../base/xxhash32.ts';
import { currentKeyId, decodeObject, encodeObject, parsed } from './object-format.ts';

const content = Uint8Array.of(1, 2, 3);
const damaged = 'backup-damaged: the backup is damaged: k';

/** Sets a byte, and corrects the checksum. */
const edit = (at: number, value: number) => (bytes: Uint8Array) => {
  const edited = bytes.with(at, value);
  writeUint32(edited, bytes.length - 4, xxhash32Of(edited.subarray(0, -4)));
  return edited;
};

cases<[(bytes: Uint8Array) => Uint8Array, string]>(
  'rejects an object with %s',
  {
    'a missing end': [(bytes) => bytes.subarray(0, -1), `${damaged} is truncated or corrupt key=k`],
    'another magic number': [edit(1, 0), `${damaged} is truncated`],
    'a later format': [edit(4, 2), 'format-too-new: …format version 2… key=k format=2'],
    'a malformed header': [edit(5, 127), `${damaged} is malformed: `],
    'another name': [edit(6, 'l'.charCodeAt(0)), `${damaged} holds the content of l`],
    'forged content': [edit(-5, 0), `${damaged} fails authentication`],
  },
  async (rig, harm, error) => {
    const archive = rig.archive('x', ['key']);
    await fails(decodeObject(archive, 'k', harm(await encodeObject(archive, 'k', content))), error);
  },
);

test('the first key encrypts, any decrypts, and each is derived once', async (rig) => {
  const scrypt = vi.spyOn(rig.ports.crypto, 'scrypt');
  const bytes = await encodeObject(rig.archive('x', ['a', 'b']), 'k', content);
  const open = (...keys: string[]) => decodeObject(rig.archive('x', keys), 'k', bytes);
  // Stored objects name this id, so its derivation must not change.
  expect(await open('b', 'a')).toEqual({ content, keyId: '9bcde0aeeb72ec88' });
  await fails(open(), 'wrong-secret: …but no encryption key is configured');
  await fails(open('b'), 'wrong-secret: …not among the configured');
  expect(scrypt).toHaveBeenCalledTimes(2);
});

test('the layout of a plain object', async (rig) => {
  const bytes = await encodeObject(rig.archive(), 'k', content);
  expect(bytes.subarray(0, -4).toHex()).toBe(['51415243', '01', '016b', '00', '010203'].join(''));
  expect(await currentKeyId(rig.archive())).toBe('');
});

test('invalid JSON is damage', () =>
  fails(() => parsed('k', () => JSON.parse('{')), `${damaged} is malformed`));
