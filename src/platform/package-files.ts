/** Lists the files of installed packages and their dependencies, in any package manager's layout. */
import { existsSync, readdirSync, readFileSync, realpathSync } from 'node:fs';
import path from 'node:path';
import { QuorateError } from '../base/errors.ts';
import { packageRequire } from './package-require.ts';

const neverLoaded = /\.(map|md|[cm]?ts)$/;
const ownFolders = ['dist/lib', 'dist/src', 'dist/console'];

export class PackageFiles {
  /** Real paths. */
  readonly files: string[] = [];
  /** The symbolic links by which packages find each other, with their real targets. */
  readonly links = new Map<string, string>();
  /** The names of the packages that contain a native addon. */
  readonly native = new Set<string>();
  readonly #visited = new Set<string>();

  /** Adds this copy of Quorate, without its peers. @throws QuorateError `file-not-found` */
  addQuorate(): void {
    const manifest = realpathSync(packageRequire().resolve('quorate/package.json'));
    const root = path.dirname(manifest);
    this.files.push(manifest);
    for (const folder of ownFolders.map((each) => path.join(root, each)))
      if (existsSync(folder)) this.#addFolder(folder, 'quorate');
    this.#addDependencies(root, { ...manifestIn(root), peerDependencies: {} });
  }

  /**
   * Adds the package that code in the directory `from` would load. Returns false if there is none.
   * @throws QuorateError `file-not-found` if it lacks a dependency
   */
  add(name: string, from: string): boolean {
    const found = findPackage(name, from);
    if (found === undefined) return false;
    const root = realpathSync(found);
    const link = path.join(realpathSync(path.dirname(found)), path.basename(found));
    if (link !== root) this.links.set(link, root);
    if (this.#visited.has(root)) return true;
    this.#visited.add(root);
    this.#addFolder(root, name);
    this.#addDependencies(root, manifestIn(root));
    return true;
  }

  #addDependencies(root: string, manifest: Manifest): void {
    const { dependencies = {}, optionalDependencies = {}, peerDependencies = {} } = manifest;
    const names = Object.keys({ ...dependencies, ...optionalDependencies, ...peerDependencies });
    for (const name of names) {
      if (this.add(name, root) || !(name in dependencies) || name in optionalDependencies) continue;
      const text = `could not resolve ${name}, which ${root} depends on: install the dependencies again`;
      throw new QuorateError('file-not-found', text);
    }
  }

  #addFolder(folder: string, name: string): void {
    for (const entry of readdirSync(folder, { withFileTypes: true })) {
      const file = path.join(folder, entry.name);
      if (entry.isDirectory() && entry.name !== 'node_modules') this.#addFolder(file, name);
      if (!entry.isFile() || neverLoaded.test(entry.name)) continue;
      this.files.push(file);
      if (entry.name.endsWith('.node')) this.native.add(name);
    }
  }
}

type Manifest = Partial<
  Record<'dependencies' | 'optionalDependencies' | 'peerDependencies', object>
>;

const manifestIn = (root: string): Manifest =>
  JSON.parse(readFileSync(path.join(root, 'package.json'), 'utf8').trim());

/** `require.resolve()` would hide the link, and obey `exports`. */
function findPackage(name: string, from: string): string | undefined {
  for (let folder = from; ; folder = path.dirname(folder)) {
    const found = path.join(folder, 'node_modules', name);
    if (existsSync(path.join(found, 'package.json'))) return found;
    if (folder === path.dirname(folder)) return undefined;
  }
}
