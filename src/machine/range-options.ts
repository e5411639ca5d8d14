/** Checks the options of `range()`, and turns them into bounds. */
import type { QuorateError } from '../base/errors.ts';
import { readOptions, wrongValue } from '../base/known-options.ts';
import { warnOnce } from '../base/warnings.ts';
import { compareKeys, type Key, keyDepthMax } from './key.ts';
import type { ScanRange } from './key-tree.ts';
import type { CollectionTable } from './table.ts';

type Prefix = string | readonly Key[];
type RangeOptions = ScanRange & { readonly prefix?: unknown };

const rangeOptionNames = { from: true, to: true, prefix: true, reverse: true, limit: true };
/** Arrays sort last, and no key is nested as deeply as this one. */
const afterAllKeys = Array.from({ length: keyDepthMax }).reduce<Key>((inner) => [inner], []);
/** Bytes sort after strings. */
const afterAllStrings = new Uint8Array(0);

export function scanRangeOf(options: RangeOptions, table: CollectionTable): ScanRange {
  const { prefix, ...range } = options;
  if (table.invalidRange === undefined) {
    if (prefix !== undefined)
      warnOnce(
        "range() ignores `prefix` in a group's commands that were logged before release 0.9 was activated: until then, use `from` and `to`",
      );
    return range;
  }
  try {
    // Commands run again on other copies, so no value is converted.
    void readOptions(options, rangeOptionNames);
  } catch (error) {
    table.invalidRange(error as QuorateError);
  }
  if (typeof prefix === 'string' || Array.isArray(prefix)) return withinPrefix(range, prefix);
  if (prefix !== undefined)
    table.invalidRange(wrongValue('prefix', prefix, 'a string or an array'));
  return range;
}

/** The part of a range whose keys start with the prefix. */
function withinPrefix({ from, to, reverse }: ScanRange, prefix: Prefix): ScanRange {
  const end = typeof prefix === 'string' ? endOfText(prefix) : [...prefix, afterAllKeys];
  return {
    from: from !== undefined && compareKeys(from, prefix) > 0 ? from : prefix,
    to: to !== undefined && compareKeys(to, end) < 0 ? to : end,
    reverse,
  };
}

function endOfText(prefix: string): Key {
  for (let at = prefix.length - 1; at >= 0; at--) {
    const unit = prefix.charCodeAt(at);
    if (unit < 0xffff) return prefix.slice(0, at) + String.fromCharCode(unit + 1);
  }
  return afterAllStrings;
}
