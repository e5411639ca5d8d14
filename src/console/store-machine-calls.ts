/** Console calls that show the store's machines. They read its keys with the user's permissions. */
import { hasCode } from '../base/has-code.ts';
import { jsonText } from '../machine/json-text.ts';
import { compareKeys } from '../machine/key.ts';
import { keyBytes } from '../machine/key-bytes.ts';
import { decodeValue } from '../machine/value-reader.ts';
import {
  machineNames,
  type StoredEntries,
  type StoredMachine,
  storedEntries,
  storedMachines,
} from '../store/machines/stored.ts';
import type { DataCalls } from './call.ts';
import { withStore } from './caller-store.ts';
import { jsonPreview, keysOfText } from './json-preview.ts';
import {
  itemsMax,
  type MachineEntry,
  type MachinePart,
  type Paged,
  shownBytesMax,
} from './protocol.ts';

/** Each takes a few requests. */
const pageMachines = 20;
const countedMachinesMax = 200;
const start = new Uint8Array(0);

export const storeMachineCalls: DataCalls = {
  'store-machines': withStore('read', async (fields, core): Promise<Paged<StoredMachine>> => {
    const after = fields.optionalText('cursor');
    const found = await storedMachines(core, { after, limit: pageMachines + 1 });
    const items = found.slice(0, pageMachines);
    const next = found.length > pageMachines ? items.at(-1)!.name : undefined;
    if (after === undefined && next === undefined) return { items, total: items.length };
    let total = 0;
    for await (const _ of machineNames(core))
      if (++total === countedMachinesMax) return { items, next, total, totalIs: 'at-least' };
    return { items, next, total };
  }),

  'store-machine-part': withStore('read', async (fields, core): Promise<MachinePart> => {
    const place = { machine: fields.text('machine'), field: fields.text('part') };
    if (fields.has('key')) {
      const found: MachineEntry[] = [];
      for (const key of keysOfText(fields.text('key'))) {
        const from = keyBytes(start, key, shownBytesMax);
        const [first] = (await storedEntries(core, place, { from, limit: 1 })).entries;
        if (first && compareKeys(first.key, key) === 0) found.push(entryOf(first, jsonText));
      }
      return { entries: found };
    }
    const from = fields.has('from') ? fields.bytes('from') : start;
    const { entries, next } = await storedEntries(core, place, { from, limit: itemsMax });
    // A cell has no key to look it up by.
    const isAlone = entries.length === 1 && next === undefined;
    return {
      entries: entries.map((entry) => entryOf(entry, isAlone ? jsonText : jsonPreview)),
      ...(next && { next: next.toBase64() }),
    };
  }),
};

function entryOf(
  { key, encoded }: StoredEntries['entries'][number],
  textOf: typeof jsonText,
): MachineEntry {
  try {
    return { key: textOf(key), value: textOf(decodeValue(encoded)) };
  } catch (error) {
    if (!hasCode(error, 'malformed-message')) throw error;
    return { key: textOf(key), value: `(${encoded.length} bytes that cannot be decoded)` };
  }
}
