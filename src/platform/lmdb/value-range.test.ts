import fs from 'node:fs';
import os from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { ByteArena } from '../../base/byte-arena.ts';
import { loadLmdb, openDatabase, writeBatch } from './database.ts';

test('the values of an arena reach LMDB through one view, and are stored unchanged', async () => {
  await loadLmdb();
  const directory = fs.mkdtempSync(join(os.tmpdir(), 'quorate-range-'));
  const database = openDatabase(directory);
  const encode = vi.spyOn(Reflect.get(database, 'encoder'), 'encode');
  onTestFinished(async () => {
    encode.mockRestore();
    await database.close();
    fs.rmSync(directory, { recursive: true });
  });
  const arenas = [new ByteArena(), new ByteArena()];
  // `lmdb` treats a first byte from 250 as a compression marker, so cover every byte.
  const values = Array.from({ length: 256 }, (_, at) =>
    (at === 7 ? new Uint8Array(9) : arenas[at >> 7]!.take(30 * at)!).fill(at),
  );
  await writeBatch(database, () => {
    for (const [at, value] of values.entries()) void database.put(Uint8Array.of(at), value);
  });
  const changed = values.filter((value, at) =>
    Buffer.compare(value, database.get(Uint8Array.of(at))!),
  );
  expect(changed).toHaveLength(0);
  expect(new Set(encode.mock.results.map(({ value }) => value)).size).toBe(3);
});
