/** Runs for each request, and takes the price from a cached `fetch`. */
import { connection } from 'next/server';

export async function GET() {
  await connection();
  const url = `http://127.0.0.1:${process.env.PORT}/api/live`;
  const response = await fetch(url, { cache: 'force-cache', next: { tags: ['price'] } });
  return new Response(await response.text());
}
