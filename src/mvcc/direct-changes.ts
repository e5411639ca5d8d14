/** Writes the changes of `quorate/store` at one revision. The caller has validated them. */
import { has } from '../base/prototypes.ts';
import { type FoundKey, KeyWriter, type ModelParts } from './key-writer.ts';
import { liveEntries } from './operations.ts';
import type { KeyChange, KeyEvents } from './request.ts';

/** A found key is deleted without another lookup, so no earlier change may touch it. */
export type DirectChange = KeyChange | FoundKey;

const noEnd = new Uint8Array(0);

export function findKey(parts: ModelParts, key: Uint8Array): FoundKey | undefined {
  return liveEntries(parts, key, noEnd).at(0);
}

export function writeChanges(parts: ModelParts, changes: readonly DirectChange[]): KeyEvents {
  const writer = new KeyWriter(parts);
  for (const change of changes) {
    if (has(change, 'entry')) writer.removeFound(change, true);
    else if (change.value !== undefined)
      writer.put(change.key, change.value, change.lease, change.createRevision);
    else {
      const isBulk = change.rangeEnd.length > 0;
      for (const found of liveEntries(parts, change.key, change.rangeEnd))
        writer.removeFound(found, isBulk);
    }
  }
  parts.counts.recountDeferred();
  writer.finish();
  return writer.events;
}
