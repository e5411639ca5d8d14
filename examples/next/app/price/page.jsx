/** Prerendered by the build. After its Server Action, every replica shows the new price. */
import { updateTag } from 'next/cache';
import { cachedPrice } from '../cached-price.js';
import { writePrice } from '../database.js';

async function setPrice(form) {
  'use server';
  await writePrice(String(Number(form.get('price'))));
  updateTag('price');
}

export default async function Page() {
  return (
    <form action={setPrice}>
      <p>{`price: ${await cachedPrice()}`}</p>
      <input name="price" type="number" aria-label="New price" />
    </form>
  );
}
