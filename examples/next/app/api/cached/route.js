/** Runs for each request, and takes the price from `'use cache'`. */
import { connection } from 'next/server';
import { cachedPrice } from '../../cached-price.js';

export async function GET() {
  await connection();
  return new Response(`price: ${await cachedPrice()}`);
}
