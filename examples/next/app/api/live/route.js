/** Stands for another service. It caches nothing. */
import { connection } from 'next/server';
import { readPrice } from '../../database.js';

export async function GET() {
  await connection();
  return new Response(`price: ${await readPrice()}`);
}
