/** Rendered on each request, from state that all instances share. */
import { connection } from 'next/server';
import { Suspense } from 'react';
import { sharedStore } from '../store.mjs';

export default function Page() {
  return (
    <Suspense>
      <Visits />
    </Suspense>
  );
}

async function Visits() {
  await connection();
  const store = await sharedStore();
  const visits = await store.counter('visits').add();
  const greeting = (await store.get('greeting')) ?? 'Hello';
  return <p>{`${greeting}, visits: ${visits}`}</p>;
}
