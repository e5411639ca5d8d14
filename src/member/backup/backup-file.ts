/** A platform-independent backup file. */
import type { Sha256 } from '../../ports/crypto.ts';
import { type BackupInfo, type BackupSource, inspectBackup } from './backup-source.ts';

/** The platform's file access and hashing. */
export interface BackupPlace {
  write(bytes: AsyncIterable<Uint8Array>): Promise<number>;
  read(): AsyncIterable<Uint8Array>;
  createSha256(): Sha256;
}

/** A backup file, created by `backupFile()`. */
export class BackupFile implements BackupSource {
  readonly path: string;
  readonly #place: BackupPlace;

  /** Use `backupFile()`. */
  constructor(path: string, place: BackupPlace) {
    this.path = path;
    this.#place = place;
  }

  /**
   * Writes a new file and resolves once it is durable. No file remains after a failure.
   * @returns its size in bytes
   * @throws QuorateError `file-exists`, `file-not-found` if the directory is missing, an error of
   *   the backup stream, or a disk error
   */
  write(backup: AsyncIterable<Uint8Array>): Promise<number> {
    return this.#place.write(backup);
  }

  /** @throws QuorateError `file-not-found`, `permission-denied`, `disk-failed` */
  read(): AsyncIterable<Uint8Array> {
    return this.#place.read();
  }

  /**
   * Reads the entire file and returns a summary of its contents.
   * @throws QuorateError `backup-damaged`, `format-too-new`, and as {@link read}
   */
  inspect(): Promise<BackupInfo> {
    return inspectBackup(this, this.#place.createSha256());
  }
}
