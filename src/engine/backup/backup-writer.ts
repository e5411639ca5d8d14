/** Produces the frames of a backup, in order, for the caller to send or store. */
import { assert } from '../../base/assert.ts';
import { encodeJson } from '../../base/json-bytes.ts';
import type { Sha256 } from '../../ports/crypto.ts';
import {
  type BackupGroupHead,
  type BackupHead,
  type BackupKind,
  backupCutBytes,
  backupFormat,
  backupFrameHeaderBytes,
  type ContentKind,
  encodeBackupFrame,
} from './backup-format.ts';

export class BackupWriter {
  readonly #sum: Sha256;
  readonly #memory: Uint8Array | undefined;
  #checksum = 0;
  #groups = 0;
  #totals: Record<ContentKind, number> | undefined;
  /** The backup's hex digest. Set by {@link end}. */
  sha256 = '';

  /** @param reusesMemory whether a frame of content may overwrite the previous one */
  constructor(sum: Sha256, reusesMemory = false) {
    this.#sum = sum;
    if (reusesMemory) this.#memory = new Uint8Array(backupFrameHeaderBytes + backupCutBytes);
  }

  begin(head: BackupHead): Uint8Array {
    return this.#json('backup', { quorate: 'backup', format: backupFormat, ...head });
  }

  group(head: BackupGroupHead): Uint8Array {
    assert(this.#totals === undefined, 'a backup group was started before the previous one ended');
    this.#totals = { engine: 0, chunk: 0, entries: 0, pairs: 0 };
    return this.#json('group', head);
  }

  /** Yields the frames for content of any length in the current group. */
  *content(kind: ContentKind, bytes: Uint8Array): Generator<Uint8Array, void> {
    assert(this.#totals !== undefined, 'backup data was written outside a group');
    this.#totals[kind] += bytes.length;
    for (let at = 0; at < bytes.length; at += backupCutBytes) {
      yield this.#frame(kind, bytes.subarray(at, at + backupCutBytes), this.#memory);
    }
  }

  groupEnd(): Uint8Array {
    assert(this.#totals !== undefined, 'a backup group was ended without being started');
    const totals = this.#totals;
    this.#totals = undefined;
    this.#groups++;
    return this.#json('group-end', totals);
  }

  end(): Uint8Array {
    assert(this.#totals === undefined, 'the backup ended with a group still open');
    this.sha256 = this.#sum.finish().toHex();
    const content = encodeJson({ groups: this.#groups, sha256: this.sha256 });
    return encodeBackupFrame('end', content, this.#checksum).bytes;
  }

  #json(kind: BackupKind, value: object): Uint8Array {
    return this.#frame(kind, encodeJson(value));
  }

  #frame(kind: BackupKind, content: Uint8Array, into?: Uint8Array): Uint8Array {
    const { bytes, checksum } = encodeBackupFrame(kind, content, this.#checksum, into);
    this.#checksum = checksum;
    this.#sum.update(bytes);
    return bytes;
  }
}
