/** Finds where the requests of a streamed JSON body end, with or without newlines between them. */

const [quote, backslash] = [0x22, 0x5c];
const [openBrace, closeBrace] = [0x7b, 0x7d];

export class JsonSplitter {
  #depth = 0;
  #state: 'plain' | 'quoted' | 'escaped' = 'plain';

  /** Scans from `from`, and returns the offset after the next object, or −1 if none ends here. */
  end(bytes: Uint8Array, from: number): number {
    for (let at = from; at < bytes.length; at++) {
      const byte = bytes[at];
      if (this.#state === 'escaped') this.#state = 'quoted';
      else if (byte === quote) this.#state = this.#state === 'plain' ? 'quoted' : 'plain';
      else if (this.#state === 'quoted') this.#state = byte === backslash ? 'escaped' : 'quoted';
      else if (byte === openBrace) this.#depth++;
      else if (byte === closeBrace && --this.#depth <= 0) return at + 1;
    }
    return -1;
  }
}
