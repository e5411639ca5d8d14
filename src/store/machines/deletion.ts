/**
 * Deletes a machine in two steps. Removing its control keys ends it atomically: no write that was prepared
 * before can apply, and the next one starts a new generation. The data is then removed in pages, because a
 * watch delivers whole revisions, and a large one would break its connection.
 */
import { joinBytes } from '../../base/join-bytes.ts';
import { readOptions } from '../../base/known-options.ts';
import { latin1 } from '../../base/latin1.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { deleteRange, write } from '../../primitives/keys.ts';
import type { Limits } from '../backends/calls/deadline.ts';
import { throwAsApplied } from '../backends/calls/failures.ts';
import type { Core } from '../runtime/core.ts';
import { fenceOf, type WriteOptions, writeOptionNames } from '../runtime/options.ts';
import { currentHead } from './head.ts';
import {
  controlFolder,
  dataFolder,
  generationLength,
  generationPrefix,
  historyCondition,
  prefixOf,
  rangeOf,
} from './layout.ts';

/** A write of this many of the longest keys fits in a request. */
const pageKeys = 500;

export async function deleteMachine(
  core: Core,
  name: string,
  options: WriteOptions,
): Promise<void> {
  options = readOptions(options, writeOptionNames);
  const prefix = prefixOf(name);
  const holding = fenceOf(options.holding);
  const limits = { signal: options.signal, timeoutMs: options.timeoutMs ?? undefined };
  await core.executor.cluster.require('native', 'machines', limits);
  const key = prefix + controlFolder;
  await core.executor.run(
    deleteRange,
    { key, end: latin1(rangeOf(key).rangeEnd), holding },
    limits,
  );
  await removeDeletedData(core, prefix, limits).catch(throwAsApplied);
}

/** Removes every generation but the current one. Several processes may do so at once. */
export async function removeDeletedData(
  core: Core,
  prefix: ByteString,
  limits: Limits,
): Promise<void> {
  const { key, rangeEnd: end } = rangeOf(prefix + dataFolder);
  for (let from = key; ;) {
    const request = rangeRequest(from, { end, limit: 1, keysOnly: true });
    const [first] = (await core.client.range(request, limits)).kvs;
    if (first === undefined) return;
    const generation = latin1(first.key, key.length, key.length + generationLength);
    await removeUnlessCurrent(core, { prefix, generation }, limits);
    from = rangeOf(generationPrefix(prefix, generation)).rangeEnd;
  }
}

/** A restore can bring the generation back at any time, so each page's write requires that it has not. */
async function removeUnlessCurrent(
  core: Core,
  { prefix, generation }: { readonly prefix: ByteString; readonly generation: string },
  limits: Limits,
): Promise<void> {
  const { key, rangeEnd: end } = rangeOf(generationPrefix(prefix, generation));
  for (let from = key; ;) {
    const head = await currentHead(core, prefix, limits);
    if (head?.generation === generation) return;
    const request = rangeRequest(from, { end, limit: pageKeys, keysOnly: true });
    const { kvs } = await core.client.page(request, limits);
    if (kvs.length === 0) return;
    const changes = { deletes: kvs.map((kv) => latin1(kv.key)) };
    const args = { changes, unchanged: [historyCondition(prefix, head)] };
    const { value: isApplied } = await core.executor.run(write, args, limits);
    if (isApplied) from = joinBytes([kvs.at(-1)!.key, Uint8Array.of(0)]);
  }
}
