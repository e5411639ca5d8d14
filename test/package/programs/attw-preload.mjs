/** Caches the lookups that take most of attw's time. The package under test never changes. */
import { Package } from '@arethetypeswrong/core';

// Each directory lookup scans every file of the package, and TypeScript repeats it for every import.
const { directoryExists } = Package.prototype;
/** @type {WeakMap<Package, Map<string, boolean>>} */
const caches = new WeakMap();

Package.prototype.directoryExists = function (path) {
  const cache = caches.get(this) ?? new Map();
  caches.set(this, cache);
  if (!cache.has(path)) cache.set(path, directoryExists.call(this, path));
  return cache.get(path);
};

// Without a resolution cache, TypeScript parses package.json again for every file of every program.
const hostModule = new URL(
  './internal/multiCompilerHost.js',
  import.meta.resolve('@arethetypeswrong/core'),
);
const { CompilerHostWrapper } = await import(hostModule.href);
const { createCompilerHost } = CompilerHostWrapper.prototype;

CompilerHostWrapper.prototype.createCompilerHost = function (/** @type {unknown[]} */ ...args) {
  const getModuleResolutionCache = () => this.normalModuleResolutionCache;
  return { ...createCompilerHost.apply(this, args), getModuleResolutionCache };
};
