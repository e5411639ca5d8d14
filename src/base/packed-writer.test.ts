import { expect, test } from 'vitest';
import { ByteReader } from './binary.ts';
import { PackedWriter } from './packed-writer.ts';

test('bytes returned by finish() are unaffected by later writes to the shared buffer', () => {
  const packed = new PackedWriter();
  const texts = Array.from({ length: 300 }, (_, at) => `${at}`.repeat(at));
  const written = texts.map((text) => {
    packed.begin().text(text);
    return packed.finish();
  });
  expect(written.map((bytes) => new ByteReader(bytes).text())).toEqual(texts);
  // Small strings share a buffer.
  expect(written[1]!.buffer).toBe(written[2]!.buffer);
});
