/**
 * Removes the byte order mark that a password or name has if it was read from a file. Stored names
 * and password hashes were made without it, and the protobuf library keeps it.
 */
import { type DescMessage, ScalarType } from '@bufbuild/protobuf';

/** A number, because this character in the bundle would double the memory that its source takes. */
const mark = 0xfeff;
const withoutMark = (text: string): string => (text.charCodeAt(0) === mark ? text.slice(1) : text);

/** Returns a function that changes a decoded message in place. No request nests its text. */
export function markRemoverOf(schema: DescMessage): (message: Record<string, unknown>) => void {
  const names = schema.fields
    .filter(({ scalar, oneof }) => scalar === ScalarType.STRING && oneof === undefined)
    .map(({ localName }) => localName);
  return (message) => {
    for (const name of names) {
      const value = message[name];
      if (typeof value === 'string') message[name] = withoutMark(value);
      else if (Array.isArray(value)) message[name] = value.map(withoutMark);
    }
  };
}
