/**
 * Packs a folder into one small file by compressing its non-zero blocks. Log segments are
 * preallocated, and contain mostly zeros.
 */
import {
  closeSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import path from 'node:path';
import { brotliCompressSync, brotliDecompressSync } from 'node:zlib';

const blockBytes = 4096;

/** @typedef {{ path: string, bytes: number, blocks: [at: number, base64: string][] }} PackedFile */

/** @param {string} folder @param {string} file */
export function pack(folder, file) {
  const items = readdirSync(folder, { recursive: true, withFileTypes: true });
  const nameOf = (/** @type {import('node:fs').Dirent} */ item) =>
    path.relative(folder, path.join(item.parentPath, item.name));
  const folders = items.filter((item) => item.isDirectory()).map(nameOf);
  // The sockets that lock a directory are neither files nor folders, and are skipped.
  const files = items
    .filter((item) => item.isFile())
    .map((item) => packed(nameOf(item), readFileSync(path.join(folder, nameOf(item)))));
  writeFileSync(file, brotliCompressSync(JSON.stringify({ folders, files })));
}

/** @param {string} name @param {Buffer} content @returns {PackedFile} */
function packed(name, content) {
  /** @type {PackedFile['blocks']} */
  const blocks = [];
  for (let at = 0; at < content.length; at += blockBytes) {
    const block = content.subarray(at, at + blockBytes);
    if (block.some((byte) => byte !== 0)) blocks.push([at, block.toString('base64')]);
  }
  return { path: name, bytes: content.length, blocks };
}

/** @param {string | URL} file @param {string} folder */
export function unpack(file, folder) {
  const text = brotliDecompressSync(readFileSync(file)).toString();
  /** @type {{ folders: string[], files: PackedFile[] }} */
  const { folders, files } = JSON.parse(text);
  for (const name of folders) mkdirSync(path.join(folder, name), { recursive: true });
  for (const { path: name, bytes, blocks } of files) {
    const target = path.join(folder, name);
    const opened = openSync(target, 'w', 0o600);
    for (const [at, block] of blocks) writeSync(opened, Buffer.from(block, 'base64'), 0, null, at);
    ftruncateSync(opened, bytes);
    closeSync(opened);
  }
}
