/**
 * Removes the byte order mark that a password or name has if it was read from a file. Stored names
 * and password hashes were made without it, and the protobuf library keeps it.
 */

import { type DescMessage, ScalarType } from '@bufbuild/protobuf';
import { withoutByteOrderMark } from '../base/byte-order-mark.ts';

/** Returns a function that changes a decoded message in place. No request nests its text. */
export function markRemoverOf(schema: DescMessage): (message: Record<string, unknown>) => void {
  const names = schema.fields
    .filter(({ scalar, oneof }) => scalar === ScalarType.STRING && oneof === undefined)
    .map(({ localName }) => localName);
  return (message) => {
    for (const name of names) {
      const value = message[name];
      if (typeof value === 'string') message[name] = withoutByteOrderMark(value);
      else if (Array.isArray(value)) message[name] = value.map(withoutByteOrderMark);
    }
  };
}
