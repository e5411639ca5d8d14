import fc from 'fast-check';
import { expect, it } from 'vitest';
import { flatBytesMax, readFlatHeader } from './flat-reader.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });
const read = (json: string) => readFlatHeader(encoder.encode(json));

/** Compares the texts, which also compares the order of the fields. */
function agrees(bytes: Uint8Array): boolean {
  const header = readFlatHeader(bytes);
  return (
    header === undefined ||
    JSON.stringify(header) === JSON.stringify(JSON.parse(decoder.decode(bytes)))
  );
}

const usual = [
  '{"client":"a.b","sequence":7,"sinceMs":1798731628734,"calls":[["limit",["k",10,600,1],0],0]}',
  '{"client":"a","sequence":8,"sinceMs":0,"unacknowledged":2,"calls":[["put",["k",0],1]]}',
  '{"calls":[["get","",0],["get","a}",0]]}',
  '{"nowMs":1798731629487,"results":[[null,5,0],[[true,false,35085],5,0]]}',
];

it.each(usual)('reads %s', (json) => {
  expect(read(json)).toStrictEqual(JSON.parse(json));
});

it.each(usual)('agrees with JSON.parse after any one-byte change to %s', (json) => {
  const bytes = [...encoder.encode(json)];
  const changed = bytes.flatMap((_, at) => [
    bytes.slice(0, at),
    bytes.toSpliced(at, 1),
    ...Array.from({ length: 256 }, (_, byte) => bytes.with(at, byte)),
    ...Array.from({ length: 128 }, (_, byte) => bytes.toSpliced(at, 0, byte)),
  ]);
  expect(changed.filter((each) => !agrees(Uint8Array.from(each)))).toEqual([]);
});

it('agrees with JSON.parse on arbitrary values', () => {
  const texts = [fc.string({ maxLength: 70, size: 'max' }), fc.stringMatching(/^[a-z]{2}$/)];
  const calls = fc.array(fc.oneof(...texts, fc.nat(), fc.maxSafeNat(), fc.jsonValue()), {
    maxLength: 3,
  });
  const property = fc.property(calls, (calls) => agrees(encoder.encode(JSON.stringify({ calls }))));
  expect(fc.check(property, { numRuns: 3_000 }).counterexample).toBeNull();
});

it('declines long numbers, strings and headers', () => {
  const takes = (value: string) => read(`{"calls":${value}}`) !== undefined;
  expect([15, 16].map((digits) => takes('9'.repeat(digits)))).toEqual([true, false]);
  expect([64, 65].map((length) => takes(`"${'x'.repeat(length)}"`))).toEqual([true, false]);
  expect(takes(`[${'0,'.repeat(flatBytesMax / 2)}0]`)).toBe(false);
});
