/** How an application's names become parts of keys. Different releases share these keys. */
import { expect, it } from 'vitest';
import {
  escaped,
  fittedName,
  keyText,
  nameOfWire,
  strictText,
  wireName,
} from '../../../src/store/backends/key-layout.ts';
import { rejects } from '../support/rig.ts';

it.each([
  ['a b~', 'a b~'],
  ['a/b%2F', 'a%2Fb%252F'],
  ['\0\x1f\x7fa', '%00%1F%7Fa'],
  ['é😀/', 'é😀%2F'],
  ['\ufeffa', '\ufeffa'],
])('escapes the name %j as %j in a key', (name, part) => {
  expect([escaped(name), nameOfWire(wireName(name))]).toEqual([part, name]);
  const bytes = new TextEncoder().encode(name);
  expect([keyText(bytes), strictText(bytes)]).toEqual([name, name]);
});

it.each([
  [7, 'must be a string'],
  ['', 'must not be empty'],
  ['\ud83da', 'contains a lone surrogate'],
  ['a\ude00', 'contains a lone surrogate'],
  [`${'é'.repeat(512)}a`, 'has more than 1024 bytes'],
])('the invalid-name error says what is wrong with the name (%#)', async (name, reason) => {
  const error = await rejects(() => wireName(name as string), 'invalid-name', `a name ${reason}`);
  expect(error.details).toEqual({ name });
});

it('replaces a name with its SHA-256 digest only if it is too long or ill-formed', () => {
  const crypto = { sha256: () => Uint8Array.of(1, 171) };
  const valid = ['é'.repeat(512), '€'.repeat(341)];
  const names = [...valid, `${valid[0]}a`, '€'.repeat(342), '\ud83d'];
  expect(names.map((name) => fittedName(name, crypto))).toEqual([
    ...valid,
    ...Array(3).fill('sha256:01ab'),
  ]);
});
