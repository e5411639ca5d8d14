import { expect, test } from 'vitest';
import { releases } from '../base/features.ts';
import { encodeJson } from '../base/json-bytes.ts';
import { decodeRequest } from './messages.ts';

const longest = 'x'.repeat(256);
const application = {
  type: 'apply',
  id: 'a',
  zone: '',
  host: longest,
  names: ['a', 'b'],
  releases,
};

test.each([
  ...['report', 'position', 'status', 'get-record', 'look', 'flush'].map((type) => ({ type })),
  { type: 'look', id: 'f0'.repeat(32) },
  { type: 'lease', sessionTtlMs: 0 },
  { type: 'flush', ticket: 't' },
  { type: 'swap-record', text: `${longest}x` },
  { type: 'ask', id: 'a' },
  { type: 'withdraw', id: 'a' },
  application,
])('a valid $type request is decoded', (request) => {
  expect(decodeRequest(encodeJson(request))).toEqual(request);
});

test.each([
  { type: 'unknown' },
  { type: 'look', id: '../0' },
  { type: 'look', id: '0/..' },
  { type: 'look', id: '0'.repeat(65) },
  { type: 'lease', sessionTtlMs: '1' },
  { type: 'flush', ticket: 1 },
  { type: 'swap-record' },
  { type: 'swap-record', text: '', expected: 1 },
  { type: 'ask', id: ['a'] },
  { type: 'withdraw', id: `${longest}x` },
  { ...application, names: undefined },
  { ...application, names: ['a'] },
  { ...application, joinsAs: 1 },
])('a malformed $type request is rejected', (request) => {
  expect(() => decodeRequest(encodeJson(request))).toThrow(
    expect.objectContaining({
      code: 'malformed-message',
      message: expect.stringContaining('required fields'),
    }),
  );
});

test('a request that is not JSON is rejected, with the cause', () => {
  expect(() => decodeRequest(Uint8Array.of(123))).toThrow(
    expect.objectContaining({
      code: 'malformed-message',
      message: expect.stringContaining('not JSON'),
      cause: expect.any(Error),
    }),
  );
});
