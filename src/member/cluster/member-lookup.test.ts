import { expect, it } from 'vitest';
import { memberIdFor } from './member-ids.ts';
import { decimalId, embeddedMemberId, hexadecimalId } from './member-lookup.ts';

const names = ['0', '1', '01', 'c', '10', 'db'];
const members = Array.from({ length: 300 }, (_, at) => ({
  id: at + 1,
  name: names[at] ?? `web-${at + 1}`,
}));
const find = (text: string, among = members) =>
  embeddedMemberId({ clusterId: 7, members: among }, text);

it('finds every member by each id that is printed for it', () => {
  for (const { id } of members) {
    const longId = memberIdFor(memberIdFor(0n, 7), id);
    const [decimal, hex] = [decimalId(id, members), hexadecimalId(id, members)];
    expect([Number(decimal), Number.parseInt(hex, 16)]).toEqual([id, id]);
    for (const text of [decimal, hex, `0x${id.toString(16)}`, `${longId}`, longId.toString(16)])
      expect(find(text), text).toBe(id);
  }
});

it("prints a member id with leading zeros only if it could otherwise be read as another member's name or id", () => {
  expect([1, 2, 10, 16].map((id) => decimalId(id, members))).toEqual(['001', '2', '010', '16']);
  expect([2, 16].map((id) => hexadecimalId(id, members))).toEqual(['2', '0000000000000010']);
});

it('never reads a name as a hexadecimal id, also after its member has left', () => {
  expect([find('c'), find(' db\n')]).toEqual([4, 6]);
  expect(() => find('c', members.slice(4))).toThrow(
    expect.objectContaining({ code: 'unknown-member' }),
  );
});

it('rejects text that is the name of one member and the id of another', () => {
  expect(() => find('10')).toThrow(expect.objectContaining({ code: 'ambiguous-member' }));
  expect(find('10', members.slice(5))).toBe(10);
});
