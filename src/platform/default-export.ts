/** Apart from `application-package.ts`, so that bundlers meet no computed `import()` in the other entry points. */
import { pathToFileURL } from 'node:url';

/** @param file the absolute path or file URL of one of the application's modules */
export async function defaultExportOf(file: string): Promise<unknown> {
  return (await import(file.startsWith('file:') ? file : pathToFileURL(file).href)).default;
}
