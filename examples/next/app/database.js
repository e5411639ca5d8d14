/** Stands for the application's database: a file that all replicas can reach. */
import { readFile, rename, writeFile } from 'node:fs/promises';

const file = process.env.PRICE_FILE ?? 'price.txt';

export function readPrice() {
  return readFile(/* turbopackIgnore: true */ file, 'utf8').catch((error) => {
    if (error.code === 'ENOENT') return '100';
    throw error;
  });
}

export async function writePrice(price) {
  const unfinished = `${file}.${crypto.randomUUID()}`;
  await writeFile(unfinished, price);
  await rename(unfinished, file);
}
