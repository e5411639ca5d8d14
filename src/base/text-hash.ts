/** A fast hash of text, which is part of a shared cache's format. */

/** FNV-1a over UTF-16 code units, with a final mix so that the low bits depend on all of them. */
export function textHash(text: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193);
  return mixed(hash);
}

/** 60 bits that are independent of {@link textHash}, in base 36. */
export function wideTextHash(text: string): string {
  let high = text.length;
  let low = 0x9e3779b9;
  for (let at = 0; at < text.length; at++) {
    low = mixed(low ^ text.charCodeAt(at)) + high;
    high = Math.imul(high ^ (high >>> 15), 0x27d4eb2f) ^ low;
  }
  return (mixed(high) >>> 2).toString(36).padStart(6, '0') + (mixed(low) >>> 2).toString(36);
}

function mixed(hash: number): number {
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
