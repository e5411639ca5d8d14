import { cacheLife, cacheTag } from 'next/cache';
import { readPrice } from './database.js';

export async function cachedPrice() {
  'use cache';
  cacheTag('price');
  cacheLife('days');
  return readPrice();
}
