/**
 * Deletes a machine in two steps. Removing its control keys ends it atomically: no write that was prepared
 * before can apply, and the next one starts a new generation. The data is then removed in pages, because a
 * watch delivers whole revisions, and a large one would break its connection.
 */
import { joinBytes } from '../../base/join-bytes.ts';
import { checkOptions } from '../../base/known-options.ts';
import { latin1 } from '../../base/latin1.ts';
import { rangeRequest } from '../../mvcc/make-request.ts';
import type { ByteString } from '../../primitives/byte-string.ts';
import { deleteRange } from '../../primitives/keys.ts';
import type { Core } from '../runtime/core.ts';
import type { Limits } from '../runtime/deadline.ts';
import { withOutcome } from '../runtime/failures.ts';
import { fenceOf, type WriteOptions, writeOptionNames } from '../runtime/options.ts';
import { currentHead } from './head.ts';
import {
  controlFolder,
  dataFolder,
  generationLength,
  generationPrefix,
  prefixOf,
  rangeOf,
} from './layout.ts';
import { requireMachines } from './support.ts';

const pageKeys = 1_000;

export async function deleteMachine(
  core: Core,
  name: string,
  options: WriteOptions,
): Promise<void> {
  checkOptions(options, writeOptionNames, true);
  const prefix = prefixOf(name);
  const holding = fenceOf(options.holding);
  const limits = { signal: options.signal, timeoutMs: options.timeoutMs ?? undefined };
  await requireMachines(core, limits);
  const key = prefix + controlFolder;
  await core.executor.run(
    deleteRange,
    { key, end: latin1(rangeOf(key).rangeEnd), holding },
    limits,
  );
  await removeDeletedData(core, prefix, limits).catch((error: unknown) => {
    throw withOutcome(error, true);
  });
}

/** Removes every generation but the current one. Several processes may do so at once. */
export async function removeDeletedData(
  core: Core,
  prefix: ByteString,
  limits: Limits,
): Promise<void> {
  const { key, rangeEnd: end } = rangeOf(prefix + dataFolder);
  for (let from = key; ; ) {
    const request = rangeRequest(from, { end, limit: 1, keysOnly: true });
    const [first] = (await core.client.range(request, limits)).kvs;
    if (first === undefined) return;
    const generation = latin1(first.key, key.length, key.length + generationLength);
    // The head is read after the key, so a generation that it does not name has ended for good.
    const isCurrent = (await currentHead(core, prefix, limits))?.generation === generation;
    const folder = generationPrefix(prefix, generation);
    if (!isCurrent) await removeFolder(core, folder, limits);
    from = rangeOf(folder).rangeEnd;
  }
}

async function removeFolder(
  { client, executor }: Core,
  folder: ByteString,
  limits: Limits,
): Promise<void> {
  const { key, rangeEnd: end } = rangeOf(folder);
  for (let from = key; ; ) {
    const request = rangeRequest(from, { end, limit: pageKeys, keysOnly: true });
    const last = (await client.page(request, limits)).kvs.at(-1);
    if (last === undefined) return;
    const next = joinBytes([last.key, Uint8Array.of(0)]);
    await executor.run(deleteRange, { key: latin1(from), end: latin1(next) }, limits);
    from = next;
  }
}
