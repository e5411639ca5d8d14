/**
 * Lists the names of the optional fields in our sources. A property with such a name on
 * `Object.prototype` could be mistaken for the field.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

export function optionalFields(folders: readonly string[]): string[] {
  const names = folders.flatMap((folder) => {
    const path = join(import.meta.dirname, '../../../src', folder);
    return readdirSync(path, { recursive: true, encoding: 'utf8' })
      .filter((file) => file.endsWith('.ts') && !file.endsWith('.test.ts'))
      .flatMap(
        (file) => readFileSync(join(path, file), 'utf8').match(/\b\w+(?=\?:|: optional\()/g) ?? [],
      );
  });
  return [...new Set(names)].filter((name) => !(name in Object.prototype)).sort();
}
