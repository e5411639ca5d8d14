/**
 * A streaming backup parser that accepts any chunking. It checks each frame's integrity, checksum
 * chain and order. Discard its output if {@link BackupReader.finish} throws.
 */

import { QuorateError } from '../../base/errors.ts';
import { readUint32 } from '../../base/fixed-numbers.ts';
import { joinBytes } from '../../base/join-bytes.ts';
import { parseJson } from '../../base/json.ts';
import type { Sha256 } from '../../ports/crypto.ts';
import {
  type BackupEnd,
  type BackupGroupHead,
  type BackupGroupTotals,
  type BackupHead,
  type BackupKind,
  backupChecksum,
  backupFormat,
  backupFrameBytesMax,
  backupFrameHeaderBytes,
  backupKinds,
  type ContentKind,
  corruptBackupError,
} from './backup-format.ts';

/** A parsed frame of a backup. */
export type BackupFrame =
  | { readonly kind: 'backup'; readonly head: BackupHead }
  | { readonly kind: 'group'; readonly head: BackupGroupHead }
  /** `content` is a view of the input, not a copy. */
  | { readonly kind: ContentKind; readonly content: Uint8Array }
  | { readonly kind: 'group-end'; readonly totals: BackupGroupTotals }
  | { readonly kind: 'end'; readonly end: BackupEnd };

const contentKinds: readonly BackupKind[] = ['engine', 'chunk', 'entries', 'pairs'];

/** Whether a frame holds some of a group's data. */
export function isContent(frame: {
  readonly kind: BackupKind;
}): frame is Extract<BackupFrame, { kind: ContentKind }> {
  return contentKinds.includes(frame.kind);
}

export class BackupReader {
  readonly #sum: Sha256;
  #rest: Uint8Array = new Uint8Array(0);
  #checksum = 0;
  #offset = 0;
  #state: 'nothing' | 'between' | 'group' | 'ended' = 'nothing';
  #groups = 0;
  #totals: Record<ContentKind, number> = { engine: 0, chunk: 0, entries: 0, pairs: 0 };
  #lastKind = 0;
  #end: BackupEnd | undefined;

  constructor(sum: Sha256) {
    this.#sum = sum;
  }

  /**
   * Yields the frames that these bytes complete.
   * @throws QuorateError `backup-damaged`, `format-too-new`
   */
  *push(bytes: Uint8Array): Generator<BackupFrame, void> {
    const all = this.#rest.length > 0 ? joinBytes([this.#rest, bytes]) : bytes;
    let at = 0;
    while (all.length - at >= backupFrameHeaderBytes) {
      const length = readUint32(all, at + 1);
      if (length > backupFrameBytesMax) {
        const isFirst = this.#state === 'nothing';
        throw this.#corruptError(isFirst ? 'not a Quorate backup file' : 'invalid chunk length');
      }
      const totalBytes = backupFrameHeaderBytes + length;
      if (all.length - at < totalBytes) break;
      yield this.#take(all.subarray(at, at + totalBytes));
      at += totalBytes;
      this.#offset += totalBytes;
    }
    this.#rest = all.slice(at);
  }

  /** Ends the input. @throws QuorateError `backup-damaged` if the backup is truncated */
  finish(): BackupEnd {
    if (this.#end === undefined || this.#rest.length > 0)
      throw this.#corruptError('unexpected end of data');
    return this.#end;
  }

  #take(bytes: Uint8Array): BackupFrame {
    if (this.#state === 'ended') throw this.#corruptError('unexpected data after the end marker');
    const content = bytes.subarray(backupFrameHeaderBytes);
    const checksum = backupChecksum(bytes, content, this.#checksum);
    const kind = backupKinds[bytes[0]!];
    if (kind === undefined || checksum !== readUint32(bytes, 5)) {
      const what =
        this.#state === 'nothing' ? 'not a Quorate backup file' : 'chunk checksum mismatch';
      throw this.#corruptError(what);
    }
    this.#checksum = checksum;
    if ((kind === 'backup') !== (this.#state === 'nothing'))
      throw this.#corruptError('chunks are out of order');
    const frame = this.#frame(kind, content);
    if (kind !== 'end') this.#sum.update(bytes);
    return frame;
  }

  #frame(kind: BackupKind, content: Uint8Array): BackupFrame {
    switch (kind) {
      case 'backup': {
        this.#state = 'between';
        return { kind, head: this.#head(content) };
      }
      case 'group': {
        this.#expect('between');
        this.#state = 'group';
        this.#totals = { engine: 0, chunk: 0, entries: 0, pairs: 0 };
        this.#lastKind = 0;
        return { kind, head: this.#groupHead(content) };
      }
      case 'group-end': {
        this.#expect('group');
        this.#state = 'between';
        this.#groups++;
        const totals = this.#json(content);
        for (const each of ['engine', 'chunk', 'entries', 'pairs'] as const) {
          if (totals[each] !== this.#totals[each])
            throw this.#corruptError(`${each} records are missing`);
        }
        return { kind, totals: this.#totals };
      }
      case 'end': {
        this.#expect('between');
        this.#state = 'ended';
        const { groups, sha256 } = this.#json(content);
        const end = { groups: this.#groups, sha256: this.#sum.finish().toHex() };
        if (groups !== end.groups || sha256 !== end.sha256) {
          throw this.#corruptError('SHA-256 checksum mismatch');
        }
        this.#end = end;
        return { kind, end };
      }
      default: {
        this.#expect('group');
        const order = contentKinds.indexOf(kind);
        if (order < this.#lastKind) throw this.#corruptError('chunks are out of order');
        this.#lastKind = order;
        this.#totals[kind] += content.length;
        return { kind, content };
      }
    }
  }

  #head(content: Uint8Array): BackupHead {
    const head = this.#json(content);
    const { quorate, format } = head;
    if (quorate !== 'backup' || typeof format !== 'number')
      throw this.#corruptError('not a Quorate backup file');
    if (format > backupFormat) {
      const text = `the backup has format version ${format}, but this release supports only up to ${backupFormat}: upgrade Quorate`;
      throw new QuorateError('format-too-new', text, { details: { format } });
    }
    const { clusterId, member, memberId, timeMs, clockOffsetMs } = head as unknown as BackupHead;
    const clock = Number.isSafeInteger(clockOffsetMs) && { clockOffsetMs };
    return { clusterId, member, memberId, timeMs, ...clock };
  }

  #groupHead(content: Uint8Array): BackupGroupHead {
    const head = this.#json(content) as unknown as BackupGroupHead;
    const { name, id, index, term } = head;
    const numbers = [id, index, term].every((each) => Number.isSafeInteger(each) && each >= 0);
    if (typeof name !== 'string' || !numbers) throw this.#corruptError('missing group metadata');
    return head;
  }

  #json(content: Uint8Array): Record<string, unknown> {
    try {
      // `null` has no fields, like any other value that is not an object.
      return (parseJson(new TextDecoder().decode(content)) ?? {}) as Record<string, unknown>;
    } catch {
      throw this.#corruptError('a header is not valid JSON');
    }
  }

  #expect(state: 'between' | 'group'): void {
    if (this.#state !== state) throw this.#corruptError('chunks are out of order');
  }

  #corruptError(what: string): QuorateError {
    return corruptBackupError(this.#offset, what);
  }
}
