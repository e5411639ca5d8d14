/** Node loader hooks that plant one bug in its module's source. */
import { readFileSync } from 'node:fs';
import { type LoadHookSync, type ResolveHookSync, registerHooks } from 'node:module';
import { fileURLToPath } from 'node:url';
import { plantedBugs } from './catalogue.ts';

const built = new URL('../../', import.meta.url).href;

let planted: (typeof plantedBugs)[number] | undefined;

/** Plants the bug in the modules that are loaded from now on. */
export function plant(name: string): void {
  planted = plantedBugs.find((bug) => bug.name === name);
  registerHooks({ resolve, load });
}

/** Node's own resolution reads package.json and the file system for each of thousands of imports. */
const resolve: ResolveHookSync = (specifier, context, next) => {
  const { parentURL = '' } = context;
  const isOwn = specifier.startsWith('.') && parentURL.startsWith(built);
  if (!isOwn) return next(specifier, context);
  return { url: new URL(specifier, parentURL).href, format: 'module', shortCircuit: true };
};

const load: LoadHookSync = (url, context, next) => {
  const here = planted?.plants.filter(({ module }) => url.endsWith(`/src/${module}.js`)) ?? [];
  if (here.length === 0) return next(url, context);
  let source = readFileSync(fileURLToPath(url), 'utf8');
  for (const { module, find, replace } of here) {
    const places = source.split(find).length - 1;
    if (places !== 1) throw new Error(`"${planted!.name}" fits ${places} places of ${module}`);
    source = source.replace(find, () => replace);
  }
  return { format: 'module', source, shortCircuit: true };
};
