/** A webhook: `?path=/price`, `?tag=price`, or `?tag=price&profile=max`. Authenticate it in production. */
import { revalidatePath, revalidateTag } from 'next/cache';

export function POST(request) {
  const { path, tag, profile } = Object.fromEntries(request.nextUrl.searchParams);
  if (path) revalidatePath(path);
  if (tag) revalidateTag(tag, profile ?? { expire: 0 });
  return new Response(null, { status: 204 });
}
