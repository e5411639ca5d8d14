/**
 * Writes large values to a fragmented LMDB file, and deletes some in the transaction that wrote them.
 * With this seed, a free list that `lmdb` retains between transactions is saved incompletely.
 */
const database = new URL('../../dist/src/platform/lmdb/database.js', import.meta.url);
const { loadLmdb, openDatabase } = await import(database.href);

const keyCount = 4_000;
const bytes = new Uint8Array(50_000);
let state = 7 * 7_919;

/** @param {number} end */
function below(end) {
  state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
  return (state >>> 8) % end;
}

/** @param {number} at */
const keyOf = (at) => Buffer.from(String(at).padStart(6, '0'));
const anyValue = () => bytes.subarray(0, below(3) === 0 ? 100 : 3_000 + below(10) * 4_096);

await loadLmdb();
const file = openDatabase(process.argv[2], { noSync: true });
file.transactionSync(() => {
  for (let at = 0; at < keyCount; at++) file.putSync(keyOf(at), anyValue());
});
file.transactionSync(() => {
  for (let at = 0; at < keyCount; at += 2) file.removeSync(keyOf(at));
});
for (let round = 0; round < 500; round++)
  file.transactionSync(() => {
    let doomed;
    for (let left = 1 + below(10); left > 0; left--) {
      const key = keyOf(below(keyCount));
      file.putSync(key, anyValue());
      if (doomed !== undefined && below(3) === 0) file.removeSync(doomed);
      if (below(2) === 0) doomed = key;
    }
  });
await file.close();
