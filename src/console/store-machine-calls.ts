/** Console calls that show the store's machines. They read its keys with the user's permissions. */
import { hasCode } from '../base/has-code.ts';
import { decodeValue } from '../machine/value-reader.ts';
import { storedEntries, storedMachines } from '../store/machines/stored.ts';
import type { DataCalls } from './call.ts';
import { withStore } from './caller-store.ts';
import { jsonPreview } from './json-preview.ts';
import { itemsMax, type MachinePart } from './protocol.ts';

export const storeMachineCalls: DataCalls = {
  'store-machines': withStore('read', (_fields, core) => storedMachines(core)),

  'store-machine-part': withStore('read', async (fields, core): Promise<MachinePart> => {
    const place = { machine: fields.text('machine'), field: fields.text('part') };
    const from = fields.has('from') ? fields.bytes('from') : new Uint8Array(0);
    const { entries, next } = await storedEntries(core, place, { from, limit: itemsMax });
    return {
      entries: entries.map(({ key, encoded }) => ({
        key: jsonPreview(key),
        value: valuePreview(encoded),
      })),
      ...(next && { next: next.toBase64() }),
    };
  }),
};

function valuePreview(encoded: Uint8Array): string {
  try {
    return jsonPreview(decodeValue(encoded));
  } catch (error) {
    if (hasCode(error, 'malformed-message'))
      return `(${encoded.length} bytes that cannot be decoded)`;
    throw error;
  }
}
