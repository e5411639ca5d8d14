/** The limits of store messages, and the errors that a member answers with. */
import { expect, it } from 'vitest';
import { type ErrorCode, QuorateError } from '../../../src/base/errors.ts';
import {
  commandsShape,
  decodeMessage,
  encodeMessage,
  errorOf,
  isLongPoll,
  messageKinds,
  tooLarge,
} from '../../../src/primitives/native/protocol.ts';
import { isRejection } from '../../../src/primitives/native/rejections.ts';
import { waitsShape } from '../../../src/primitives/native/wait-protocol.ts';
import { numbers } from '../support/rig.ts';
import { RuleRig, throws } from '../support/rule-rig.ts';

const call = ['get', 'k', 0];
function decodeBatch(fields: object) {
  const header = { client: 'c', sequence: 1, sinceMs: 0, calls: [call], ...fields };
  return decodeMessage(encodeMessage(messageKinds.commands, JSON.stringify(header)), commandsShape);
}

it('a batch may have 1,000 calls and 23 batches in flight before it', () => {
  const { header } = decodeBatch({ calls: [call, ...numbers(999).fill(0)], unacknowledged: 23 });
  expect(header.calls).toHaveLength(1_000);
  expect(header.calls[999]).toEqual(call);
});

it.each<[string, object]>([
  ['1,001 calls', { calls: [call, ...numbers(1_000).fill(0)] }],
  ['a repeat marker as its first call', { calls: [0] }],
  ['calls that are not a list', { calls: {} }],
  ['a call that is not a list', { calls: [{ ...call }] }],
  ['a call without a name', { calls: [call, [1, 'k', 0]] }],
  ['a negative number of attachments', { calls: [['get', 'k', -1]] }],
  ['24 batches in flight before it', { unacknowledged: 24 }],
])('a batch with %s is malformed', (_, fields) => {
  throws(() => decodeBatch(fields), 'malformed-message', 'invalid header');
});

it.each([
  ['is not JSON', encodeMessage(messageKinds.commands, '{')],
  ['is cut off', encodeMessage(messageKinds.commands, '{}').subarray(0, 3)],
])('a message whose header %s is malformed, and the error has the cause', (_, bytes) => {
  throws(() => decodeMessage(bytes), 'malformed-message', 'no JSON header');
  expect(() => decodeMessage(bytes)).toThrow(expect.objectContaining({ cause: expect.any(Error) }));
});

it.each([21_843, 21_846])('a header of %i three-byte characters arrives whole', (length) => {
  const text = '€'.repeat(length);
  expect(decodeMessage(encodeMessage(messageKinds.response, `"${text}"`)).header).toBe(text);
});

it('only polls and waits are long polls', () => {
  const held = Object.entries(messageKinds).filter(([, kind]) => isLongPoll(Uint8Array.of(kind)));
  expect(held.map(([name]) => name)).toEqual(['poll', 'waits', 'channelPoll']);
});

it('one request removes at most 500 waits, whose ids must be numbers', () => {
  const accepts = (removed: unknown) =>
    waitsShape({ session: 's', sequence: 0, waitMs: 1, added: [], removed });
  expect([numbers(500), numbers(501), ['a']].map(accepts)).toEqual([true, false, false]);
});

it('the error for an oversized request states its size and the limit', () => {
  expect(tooLarge(11, 10)).toMatchObject({
    code: 'request-too-large',
    message: expect.stringContaining('11 bytes, and the limit is 10'),
    details: { bytes: 11, bytesMax: 10 },
  });
});

it('a rejected call counts as possibly applied only if the member says so', () => {
  const error = { code: 'access-denied', message: 'denied' } as const;
  expect(errorOf(error).maybeApplied).toBe(false);
  expect(errorOf({ ...error, maybeApplied: true }).maybeApplied).toBe(true);
});

it('the error for an unknown operation quotes the first 64 characters of its name', () => {
  expect(new RuleRig().batch([['x'.repeat(65), null, 0]])).toMatchObject([
    { code: 'unknown-command', message: expect.stringContaining(`"${'x'.repeat(64)}": upgrade`) },
  ]);
});

it.each<ErrorCode>([
  'closing',
  'disk-failed',
  'disk-full',
  'disk-sync-failed',
  'file-not-found',
  'file-too-large',
  'format-too-new',
  'machine-failed',
  'member-failed',
  'permission-denied',
  'short-write',
  'store-damaged',
  'too-many-files',
  'unsupported-platform',
  'version-mismatch',
])('%s counts as a failure of one member, and not as the outcome of a command', (code) => {
  expect(isRejection(new QuorateError(code, 'local'))).toBe(false);
});
