/** Collects the licence texts that must ship with bundled packages. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

/**
 * The concatenated licences of the packages that contain the given modules.
 * @param {readonly string[]} modules absolute paths
 */
export function licencesOf(modules) {
  const folders = new Set(modules.flatMap((path) => packageFolder(path) ?? []));
  return [...folders].sort().map(licenceOf).join('\n');
}

/** @param {string} path */
function packageFolder(path) {
  return /^.*[\\/]node_modules[\\/](?:@[^\\/]+[\\/])?[^\\/]+/.exec(path)?.[0];
}

/** @param {string} folder */
function licenceOf(folder) {
  const { name, version, license } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8'));
  const files = readdirSync(folder).filter((file) => /^(?:licen[cs]e|notice)\b/i.test(file));
  const texts = files.map((file) => readFileSync(join(folder, file), 'utf8').trim());
  return [`# ${name} ${version} (${license})`, ...texts].join('\n\n').concat('\n');
}
