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
    // Unlike `instanceof`, the tag also works across realms, as in Jest. A proxy may reject unknown reads.
    const type = Symbol.toStringTag in each ? each[Symbol.toStringTag] : undefined;
    const remedy = remedies.get(type);
    if (remedy !== undefined)
      warnOnce(`a ${type} is stored as {}, because JSON drops its entries: pass ${remedy} instead`);
    if (found.length >= objectsMax) continue;
    for (const child of Array.isArray(each) ? each : dataOf(each))
      if (typeof child === 'object' && child !== null && found.push(child) >= objectsMax) break;
  }
}

/** Skips getters, which encoding has already run once. */
function dataOf(object: object): unknown[] {
  return Object.keys(object)
    .slice(0, objectsMax)
    .map((name) => Object.getOwnPropertyDescriptor(object, name)?.value);
}
