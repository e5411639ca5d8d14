/**
 * Converts a typed machine's snapshot to JSON Lines. It needs no definition, so old backups stay
 * readable. The output is a header, one line per entry and a trailer with the count. An export
 * without the trailer is incomplete.
 */

import { QuorateError } from '../base/errors.ts';
import { stringifyJson } from '../base/json.ts';
import type { PartFacts } from '../engine/group/machine.ts';
import { jsonText } from './json-text.ts';
import { FrameReader, type SnapshotFrame } from './machine-snapshot.ts';
import { decodeValue } from './value-reader.ts';

/** The exported group and its log position. */
export interface ExportFacts {
  readonly group: string;
  /** The last log entry that the export includes. */
  readonly index: number;
  readonly term: number;
}

/** The export format version. Later versions may only add fields. */
const FORMAT = 1;

export class ExportLines {
  readonly #metadata: ExportFacts;
  readonly #frames = new FrameReader();
  #kinds: ReadonlyMap<string, string> = new Map();
  #entries = 0;
  #ended = false;

  constructor(metadata: ExportFacts) {
    this.#metadata = metadata;
  }

  /**
   * Yields the lines that this snapshot chunk completes.
   * @throws QuorateError `snapshot-damaged`, `format-too-new`
   */
  *chunk(bytes: Uint8Array): Generator<string, void> {
    for (const frame of this.#frames.chunk(bytes)) yield* this.#lines(frame);
  }

  /** @throws QuorateError `snapshot-damaged` if the snapshot is incomplete */
  finish(): void {
    if (this.#ended && this.#frames.isWhole) return;
    throw new QuorateError('snapshot-damaged', 'the snapshot is truncated');
  }

  *#lines(frame: SnapshotFrame): Generator<string, void> {
    switch (frame.type) {
      case 'head': {
        yield this.#head(frame.active, frame.parts ?? []);
        return;
      }
      case 'plain':
        this.#entries++;
        yield line({ part: frame.name, value: decodeValue(frame.bytes) });
        return;
      case 'entries':
        for (const [key, value] of frame.entries) {
          this.#entries++;
          yield this.#entry(frame.name, key, value);
        }
        return;
      case 'end':
        this.#ended = true;
        yield line({ end: true, entries: this.#entries, hash: frame.hash });
    }
  }

  #head(version: number, parts: readonly PartFacts[]): string {
    this.#kinds = new Map(parts.map(({ name, kind }) => [name, kind]));
    const kinds = Object.fromEntries(this.#kinds);
    return line({ quorate: 'export', format: FORMAT, ...this.#metadata, version, parts: kinds });
  }

  #entry(part: string, key: unknown, value: unknown): string {
    switch (this.#kinds.get(part)) {
      case 'set':
        return line({ part, key });
      case 'list':
      case 'cell':
        return line({ part, value });
      default:
        return line({ part, key, value });
    }
  }
}

function line(fields: Readonly<Record<string, unknown>>): string {
  const texts = Object.entries(fields).map(
    ([name, value]) => `${stringifyJson(name)}:${jsonText(value)}`,
  );
  return `{${texts.join(',')}}`;
}
