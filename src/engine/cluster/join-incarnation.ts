/**
 * Persists a joining process's incarnation in the file `joining` before the first request. If it
 * crashes after admission but before writing its identity, it retries with the same incarnation and
 * gets the same id. With a new one, it would find its own name taken.
 *
 *     CRC32C of the rest (4 bytes) · incarnation (8 bytes)
 */
import { crc32c } from '../../base/crc32c.ts';
import { QuorateError } from '../../base/errors.ts';
import type { DiskRequests } from '../log/disk-requests.ts';

export const JOINING_FILE = 'joining';

const CHECKSUM_BYTES = 4;
const FILE_BYTES = CHECKSUM_BYTES + 8;

/** Yields the previous attempt's incarnation, or persists a new one from `draw`. */
export function joiningIncarnation(
  disk: DiskRequests,
  draw: () => number,
  then: (incarnation: number | QuorateError) => void,
): void {
  const read = { type: 'read-whole', path: JOINING_FILE, bytesMax: FILE_BYTES } as const;
  disk.bytes(read, (bytes) => {
    // Fail on a read error: with a new incarnation, the cluster would see a different process.
    if (bytes instanceof QuorateError && bytes.code !== 'file-not-found') return then(bytes);
    const known = bytes instanceof QuorateError ? undefined : decode(bytes);
    if (known !== undefined) return then(known);
    const incarnation = draw();
    const content = encode(incarnation);
    disk.run({ type: 'write-atomically', path: JOINING_FILE, content }, (error) => {
      then(error ?? incarnation);
    });
  });
}

function encode(incarnation: number): Uint8Array {
  const content = new Uint8Array(FILE_BYTES);
  const view = new DataView(content.buffer);
  view.setBigUint64(CHECKSUM_BYTES, BigInt(incarnation), true);
  view.setUint32(0, crc32c(content.subarray(CHECKSUM_BYTES)), true);
  return content;
}

/** Returns undefined for an incomplete file, whose incarnation was never sent in a request. */
function decode(content: Uint8Array): number | undefined {
  if (content.length !== FILE_BYTES) return undefined;
  const view = new DataView(content.buffer, content.byteOffset, content.length);
  if (view.getUint32(0, true) !== crc32c(content.subarray(CHECKSUM_BYTES))) return undefined;
  return Number(view.getBigUint64(CHECKSUM_BYTES, true));
}
