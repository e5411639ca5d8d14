/**
 * Works around two gaps of Wine 8 that Windows does not have. It lacks the keep-alive socket options, and
 * cannot map more of a file than exists. So each LMDB file gets a fixed size, and growth stays untested.
 */
import fs from 'node:fs';
import net from 'node:net';
import { join } from 'node:path';

const fileBytes = 128 * 2 ** 20;
const pageBytes = 4096;
/** LMDB's MDB_REMAP_CHUNKS, with which it does not commit pages of the view. */
const remapChunksFlag = 0x4000000;
const integerKeyFlag = 8;

net.Socket.prototype.setKeepAlive = function () {
  return this;
};

/**
 * A meta page of an empty database. LMDB writes these itself only into a file of length zero.
 * @param {number} number
 * @param {number} flags
 */
function metaPage(number, flags) {
  const page = Buffer.alloc(pageBytes);
  page.writeUInt32LE(number, 0);
  page.writeUInt16LE(8, 0x12); // page type
  page.writeUInt32LE(0xbeefc0de, 0x18); // magic
  page.writeUInt32LE(2, 0x1c); // version
  page.writeUInt32LE(fileBytes, 0x28);
  page.writeUInt32LE(pageBytes, 0x30);
  page.writeUInt16LE((flags & 0xffff) | integerKeyFlag, 0x34);
  page.writeBigInt64LE(-1n, 0x58); // no free list
  page.writeBigInt64LE(-1n, 0x88); // no records
  page.writeUInt32LE(1, 0x90); // last page
  return page;
}

const load = process.dlopen;
process.dlopen = (...args) => {
  load(...args);
  if (!args[1].includes('lmdb')) return;
  const addon = Reflect.get(args[0], 'exports');
  addon.Env = class extends addon.Env {
    /** @param {{ path: string }} options @param {number} flags @param {unknown[]} rest */
    open(options, flags, ...rest) {
      const file = join(options.path, 'data.mdb');
      const { size } = fs.statSync(file);
      if (size === 0)
        fs.writeFileSync(file, Buffer.concat([metaPage(0, flags), metaPage(1, flags)]));
      if (size < fileBytes) fs.truncateSync(file, fileBytes);
      return super.open({ ...options, mapSize: fileBytes }, flags | remapChunksFlag, ...rest);
    }
  };
};
