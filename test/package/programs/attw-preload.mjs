/**
 * Caches attw's directory lookups. Each one scans every file of the package, and TypeScript repeats
 * them for every import, which takes two thirds of attw's time. A package never changes.
 */
import { Package } from '@arethetypeswrong/core';

const { directoryExists } = Package.prototype;
/** @type {WeakMap<Package, Map<string, boolean>>} */
const caches = new WeakMap();

Package.prototype.directoryExists = function (path) {
  const cache = caches.get(this) ?? new Map();
  caches.set(this, cache);
  if (!cache.has(path)) cache.set(path, directoryExists.call(this, path));
  return cache.get(path);
};
