/**
 * The keyring file, in Serf's format: a JSON array of base64 keys with the active key first. Every
 * change replaces the entire file.
 */

import { QuorateError } from '../base/errors.ts';
import { parseQuietly } from '../base/quoting.ts';
import type { Disk } from '../ports/disk.ts';
import { unlessMissing } from '../ports/settled.ts';
import { decodeBase64 } from './rpc/operation.ts';

const fileBytesMax = 64 * 1024;

/**
 * Reads the keys, or undefined if there is no file. Rejects with `invalid-config` if it is
 * malformed.
 */
export async function readKeyring(disk: Disk, path: string): Promise<Uint8Array[] | undefined> {
  const content = await unlessMissing<Uint8Array>((then) =>
    disk.readWhole(path, fileBytesMax, then),
  );
  return content && decodeKeyring(content);
}

/** Serializes writes to the keyring file. Of several pending writes, only the last is performed. */
export class KeyringWriter {
  readonly #disk: Disk;
  readonly #path: string;
  readonly #failed: (error: QuorateError) => void;
  #waiting: readonly Uint8Array[] | undefined;
  #last: Promise<QuorateError | null> = Promise.resolve(null);

  constructor(disk: Disk, path: string, failed: (error: QuorateError) => void) {
    this.#disk = disk;
    this.#path = path;
    this.#failed = failed;
  }

  /** Resolves once these keys or later ones are saved, or with the error if they are not. */
  write(keys: readonly Uint8Array[]): Promise<QuorateError | null> {
    if (this.#waiting === undefined) this.#last = this.#last.then(() => this.#writeWaiting());
    this.#waiting = keys;
    return this.#last;
  }

  /** Waits for pending writes. */
  async close(): Promise<void> {
    await this.#last;
  }

  #writeWaiting(): Promise<QuorateError | null> {
    const content = encodeKeyring(this.#waiting!);
    this.#waiting = undefined;
    return new Promise((resolve) => {
      this.#disk.writeAtomically(this.#path, content, (error) => {
        if (error !== null) this.#failed(error);
        resolve(error);
      });
    });
  }
}

/** Encodes the keyring file, primary key first. */
function encodeKeyring(keys: readonly Uint8Array[]): Uint8Array {
  const texts = keys.map((key) => key.toBase64());
  return new TextEncoder().encode(`${JSON.stringify(texts, undefined, 2)}\n`);
}

function decodeKeyring(content: Uint8Array): Uint8Array[] {
  let parsed: unknown;
  try {
    parsed = parseQuietly(new TextDecoder().decode(content));
  } catch (cause) {
    throw new QuorateError('invalid-config', 'the keyring file is not valid JSON', { cause });
  }
  if (!Array.isArray(parsed) || parsed.length === 0) {
    throw new QuorateError('invalid-config', 'the keyring file must be a list of keys');
  }
  return parsed.map((key: unknown) => decodeBase64(typeof key === 'string' ? key : ''));
}
