import { expect, it } from 'vitest';
import { readMemberOptions } from './check-options.ts';

const a = { name: 'a', address: '127.0.0.1:7000' };
const b = { name: 'b', address: '127.0.0.1:7001' };

const wrong: Readonly<Record<string, readonly [object, says: string]>> = {
  'texts for members': [{ peers: ['127.0.0.1:7000'] }, 'such as { name'],
  'one text for a list': [{ peers: 'a=127.0.0.1:7000' }, 'it must be a list'],
  'a member without a name': [{ peers: [a, { address: b.address }] }, 'such as { name'],
  'a member without an address': [{ peers: [a, { name: 'b' }] }, 'got {"name":"b"}'],
  'two of the same name': [{ peers: [a, { ...b, name: 'a' }] }, 'duplicate member name a'],
  'two at one address': [{ peers: [a, { ...a, name: 'b' }] }, 'a and b share 127.0.0.1:7000'],
  'an address without a port': [{ peers: [a, { ...b, address: 'b' }] }, 'invalid address "b"'],
  'a URL': [{ peers: [{ ...a, address: 'http://a:7000' }] }, 'such as host:7400'],
  'a port that nobody finds': [
    { peers: [a, { ...b, address: 'b:0' }] },
    'not one that peers can connect to',
  ],
  'any address for another': [
    { peers: [a, { ...b, address: '0.0.0.0:7001' }] },
    'the address of b',
  ],
  'one text to join': [{ join: '127.0.0.1:7000' }, 'it must be a list'],
  'nothing that can be joined': [{ join: [''] }, 'invalid address ""'],
};

it.each(Object.keys(wrong))(
  'rejects member options with invalid-config in the case: %s',
  (what) => {
    const [options, says] = wrong[what]!;
    const refusal = { code: 'invalid-config', message: expect.stringContaining(says) };
    expect(() => readMemberOptions({ name: 'a', ...options })).toThrow(
      expect.objectContaining(refusal),
    );
  },
);

it.each([
  { peers: [a, b] },
  // A member can detect its own address.
  { peers: [{ name: 'a', address: '0.0.0.0:0' }, b] },
  // A list split from an environment variable may end with an empty string.
  { join: ['127.0.0.1:7001', ''] },
  { join: [] },
])('accepts the valid member options %j', (options) => {
  expect(() => readMemberOptions({ name: 'a', ...options })).not.toThrow();
});
