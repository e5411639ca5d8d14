import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { QuorateError } from '../base/errors.ts';
import {
  type Act,
  actionsMax,
  decodeLink,
  encodeLink,
  linkable,
  type SessionLink,
  type TimedAction,
} from './session.ts';

const name = fc.constantFrom('a', 'b', 'c', 'm7', 'm99');
const text = fc
  .string({ unit: 'grapheme', minLength: 1, maxLength: 9 })
  .filter((value) => /^[^\p{C}\p{Zl}\p{Zp}]+$/u.test(value));
const act: fc.Arbitrary<Act> = fc.oneof(
  fc.record({ do: fc.constantFrom('kill', 'start', 'wipe', 'remove'), member: name }),
  fc.record({ do: fc.constant('add') }),
  fc.record({ do: fc.constantFrom('cut', 'slow', 'mend'), from: name, to: name }),
  fc.record({
    do: fc.constant('split'),
    sides: fc.array(fc.array(name, { minLength: 1, maxLength: 4 }), { maxLength: 3 }),
  }),
  fc.record({ do: fc.constant('write'), member: name, key: text, value: text }),
);
const actions = fc
  .array(fc.tuple(fc.nat(9_999), act), { maxLength: 9 })
  .map((all): TimedAction[] =>
    all.sort(([a], [b]) => a - b).map(([atMs, each]) => ({ atMs, ...each }) as TimedAction),
  );
const place: fc.Arbitrary<SessionLink> = fc.record(
  {
    kind: fc.constant('raft'),
    seed: fc.maxSafeNat(),
    members: fc.constantFrom(3, 5),
    actions,
    tour: fc.constantFrom('election', 'membership-changes'),
    event: fc.nat(9_999),
  },
  { requiredKeys: ['kind', 'seed', 'members', 'actions'] },
);

it('round-trips the state of a session through a URL', async () => {
  await fc.assert(
    fc.property(place, (there) => {
      const { hash } = new URL(`file:///lab.html#${encodeLink(there)}`);
      expect(decodeLink(hash)).toEqual(there);
    }),
  );
});

it('arbitrary text either decodes to a session that round-trips through a URL, or fails with link-damaged', async () => {
  const pieces = [
    'lab=raft',
    '&',
    'seed=1',
    'members=3',
    'do=',
    '5:kill:a',
    ':',
    ';',
    '%',
    '<b>',
    'x',
  ];
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...pieces), { maxLength: 12 }), (all) => {
      const link = all.join('');
      try {
        expect(decodeLink(encodeLink(decodeLink(link)))).toEqual(decodeLink(link));
      } catch (error) {
        expect(error).toBeInstanceOf(QuorateError);
        expect(error).toMatchObject({ code: 'link-damaged' });
      }
    }),
  );
});

const good = 'lab=raft&seed=1&members=3';
it.each([
  ['', 'unknown parameter'],
  ['seed=1&members=3', 'laboratory type'],
  [`${good}&seed=2`, 'unknown parameter'],
  [`${good}&code=alert(1)`, 'unknown parameter'],
  ['lab=raft&seed=1e3&members=3', 'seed'],
  ['lab=raft&seed=1&members=900', 'members'],
  [`${good}&tour=<b>`, 'tour'],
  [`${good}&do=5:constructor`, 'unknown action'],
  [`${good}&do=5:kill`, 'wrong number of arguments'],
  [`${good}&do=5:kill:__proto__`, 'member is invalid'],
  [`${good}&do=9:kill:a;5:kill:b`, 'time'],
  [`${good}&do=5:write:a:k:%0A`, 'value is invalid'],
  [`${good}&do=5:write:a:k:%F0`, 'URL-encoded'],
  [`${good}&do=${new Array(501).fill('5:add').join(';')}`, 'more than 500'],
  [`${good}&do=${'x'.repeat(400_000)}`, 'too long'],
])('decoding fails with link-damaged for the invalid link %s', (link, why) => {
  expect(() => decodeLink(link)).toThrow(
    expect.objectContaining({ code: 'link-damaged', message: expect.stringContaining(why) }),
  );
});

it('a partition with an empty side opens', () => {
  const actions = [{ ...linkable({ do: 'split', sides: [[], ['a', 'b']] }), atMs: 1 }];
  const link = { kind: 'raft', seed: 1, members: 2, actions } as const;
  expect(decodeLink(encodeLink(link))).toEqual(link);
});

it.each(['👩‍💻', '🏴󠁧󠁢󠁳󠁣󠁴󠁿', 'a\tb\u202e\ud800', '界'.repeat(40)])(
  'the longest run that writes %j opens',
  (text) => {
    const act = linkable({ do: 'write', member: 'a', key: text, value: text });
    const actions = Array.from({ length: actionsMax }, (_, atMs) => ({ ...act, atMs }));
    const link = { kind: 'raft', seed: 1, members: 3, actions } as const;
    expect(decodeLink(encodeLink(link))).toEqual(link);
    if (!text.includes('\t')) expect(act).toMatchObject({ value: text });
  },
);
