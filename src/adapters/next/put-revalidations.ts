/** Writes revalidations to their slots, and the head in the same write. Any write may be repeated. */
import { rangeRequest } from '../../mvcc/make-request.ts';
import { write } from '../../primitives/keys.ts';
import { hasCode } from '../../store/backends/calls/failures.ts';
import { keyBytes } from '../../store/backends/key-layout.ts';
import { writePastQuota } from '../../store/local/past-quota.ts';
import type { Core } from '../../store/runtime/core.ts';
import { partsOf } from '../../store/shared-cache/parts.ts';
import {
  bytesOf,
  head,
  keepsHistory,
  keyOf,
  parseWithHistory,
  type Revalidation,
} from './revalidation.ts';

/** etcd's transactions take 128 operations. */
const writtenAtOnce = 50;
/** One after another, a burst of tags would hold up the revalidations behind it for seconds. */
const writesInFlight = 20;

/**
 * @param revalidations at most one for each slot
 * @param attempt runs one write, and decides whether to repeat it after an error
 */
export async function putRevalidations(
  core: Core,
  revalidations: readonly Revalidation[],
  attempt: (put: () => Promise<void>) => Promise<unknown>,
): Promise<void> {
  async function put(part: readonly Revalidation[]): Promise<void> {
    for (let isWritten = false; !isWritten;) isWritten = await tryPut(core, part);
  }
  for (const parts of partsOf(partsOf(revalidations, writtenAtOnce), writesInFlight))
    await Promise.all(parts.map((part) => attempt(() => put(part))));
}

/** False if another process has changed a slot whose history is kept. */
async function tryPut(core: Core, part: readonly Revalidation[]): Promise<boolean> {
  const { client, executor } = core;
  const unchanged: { key: string; revision: number }[] = [];
  async function replacedBy(revalidation: Revalidation) {
    if (!keepsHistory(revalidation)) return undefined;
    const key = keyOf(revalidation);
    const [kv] = (await client.range(rangeRequest(keyBytes(key)), {})).kvs;
    unchanged.push({ key, revision: kv?.modRevision ?? 0 });
    return kv && parseWithHistory(kv);
  }
  const replaced = await Promise.all(part.map(replacedBy));
  const atMs = client.clock.wallMs();
  const values = [new Uint8Array(), ...part.map((each, at) => bytesOf(each, atMs, replaced[at]))];
  const changes = { puts: [head, ...part.map(keyOf)] };
  const args = unchanged.length > 0 ? { changes, unchanged } : { changes };
  try {
    return (await executor.run(write, args, {}, values)).value;
  } catch (error) {
    if (!hasCode(error, 'no-space')) throw error;
    return (await writePastQuota(core, head, args, values, {})).value;
  }
}
