/**
 * The model's global metadata. It is saved on each flush rather than each command, and must match
 * the state at the log position that the flush records.
 */
import { ByteReader, ByteWriter } from '../base/binary.ts';
import { equalBytes } from '../base/compare-bytes.ts';
import { QuorateError } from '../base/errors.ts';
import type { LayeredStore } from '../storage/layered-store.ts';
import { metadataPrefix } from './layout.ts';

export type AlarmType = 'no-space' | 'corrupt';

/** A problem on one member that all members must act on. */
export interface Alarm {
  readonly memberId: bigint;
  readonly alarm: AlarmType;
}

/** The metadata that a transaction reads and updates. */
export interface WriteMetadata {
  revision: number;
  readonly compactRevision: number;
  hash: number;
}

const metadataKey = Uint8Array.of(metadataPrefix);
const version = 1;
const alarmTypes: readonly AlarmType[] = ['no-space', 'corrupt'];

/** Fields change as commands are applied. */
export class Metadata implements WriteMetadata {
  /** The latest revision: 1 before anything was written. */
  revision = 1;
  /** Earlier revisions cannot be read. As in etcd, −1 before the first compaction. */
  compactRevision = -1;
  /** Everything obsolete at this revision has been removed. Never above `compactRevision`. */
  compactedThrough = -1;
  /** The number of index layers allocated for long keys. */
  layers = 0;
  /** A running checksum of all writes, equal on replicas with the same history. */
  hash = 0;
  /** In the order in which they were raised. */
  alarms: readonly Alarm[] = [];
  readonly #storage: LayeredStore;
  #saved: Uint8Array | undefined;

  /** @throws QuorateError `format-too-new` */
  constructor(storage: LayeredStore) {
    this.#storage = storage;
    const bytes = storage.get(metadataKey);
    if (bytes === undefined) return;
    const reader = new ByteReader(bytes);
    const found = reader.byte();
    if (found > version) {
      throw new QuorateError('format-too-new', `unsupported key-value metadata version ${found}`);
    }
    this.revision = reader.number();
    this.compactRevision = reader.number() - 1;
    this.compactedThrough = reader.number() - 1;
    this.layers = reader.number();
    this.hash = reader.number();
    this.alarms = reader.list(9, () => ({
      alarm: alarmTypes[reader.byte()] ?? 'corrupt',
      memberId: new DataView(reader.raw(8).slice().buffer).getBigUint64(0),
    }));
    reader.end();
    this.#saved = bytes;
  }

  /** Raises or clears an alarm, and returns the affected alarms. */
  changeAlarm(action: 'activate' | 'deactivate', { memberId, alarm }: Alarm): readonly Alarm[] {
    const isMeant = (raised: Alarm): boolean =>
      raised.memberId === memberId && raised.alarm === alarm;
    const meant = this.alarms.filter(isMeant);
    if (action === 'activate') {
      if (meant.length === 0) this.alarms = [...this.alarms, { memberId, alarm }];
      return [{ memberId, alarm }];
    }
    this.alarms = this.alarms.filter((raised) => !isMeant(raised));
    return meant;
  }

  /** Writes the metadata to the store's memory layer, if it has changed. */
  save(): void {
    const writer = new ByteWriter(64)
      .byte(version)
      .number(this.revision)
      .number(this.compactRevision + 1)
      .number(this.compactedThrough + 1)
      .number(this.layers)
      .number(this.hash)
      .number(this.alarms.length);
    for (const { alarm, memberId } of this.alarms) {
      const bytes = new Uint8Array(8);
      new DataView(bytes.buffer).setBigUint64(0, memberId);
      writer.byte(alarmTypes.indexOf(alarm)).raw(bytes);
    }
    const bytes = writer.finish();
    if (this.#saved !== undefined && equalBytes(this.#saved, bytes)) return;
    this.#saved = bytes;
    this.#storage.put(metadataKey, bytes);
  }
}
