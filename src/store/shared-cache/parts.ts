/** A batch travels in parts, so that it neither floods the store nor blocks the event loop. */

export const partSize = 250;

export function partsOf<Item>(items: readonly Item[], size: number): Item[][] {
  const parts: Item[][] = [];
  for (let at = 0; at < items.length; at += size) parts.push(items.slice(at, at + size));
  return parts;
}
