/** Warns when JSON has dropped the entries of a `Map` or `Set`. */
import { warnOnce } from '../../base/warnings.ts';

const remedies = new Map([
  ['Map', 'Object.fromEntries(map)'],
  ['Set', '[...set]'],
]);
/** Bounds the time that the search adds to encoding a large value. */
const objectsMax = 10_000;

/** @param json what `value` was encoded as */
export function warnAboutLostCollections(value: unknown, json: string): void {
  if (!json.includes('{}')) return;
  const found = [Object(value)];
  for (const each of found) {
    if (typeof each.toJSON === 'function' || ArrayBuffer.isView(each) || each instanceof String)
      continue;
    // Unlike `instanceof`, the tag also works across realms, as in Jest.
    const type = each[Symbol.toStringTag];
    const remedy = remedies.get(type);
    if (remedy !== undefined)
      warnOnce(`a ${type} is stored as {}, because JSON drops its entries: pass ${remedy} instead`);
    if (found.length >= objectsMax) continue;
    for (const child of Array.isArray(each) ? each : Object.values(each))
      if (typeof child === 'object' && child !== null && found.push(child) >= objectsMax) break;
  }
}
