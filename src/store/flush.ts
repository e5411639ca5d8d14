/** Waits until the acknowledged writes are in the bucket. */
import { QuorateError } from '../base/errors.ts';
import { checkOptions } from '../base/known-options.ts';
import { rangeRequest } from '../mvcc/make-request.ts';
import { ownPrefix } from './key-layout.ts';
import type { Core } from './runtime/core.ts';
import { type CallOptions, callOptionNames } from './runtime/options.ts';

export async function flushStore({ client, isStrict }: Core, options: CallOptions): Promise<void> {
  checkOptions(options, callOptionNames, isStrict);
  const { backend, unflushed } = client;
  const mayBeLost = unflushed.begin();
  const revision = await client.retry(options, async (limits) => {
    if (!(await backend.flush(limits))) return undefined;
    return (await backend.call('range', rangeRequest(`${ownPrefix}flush`), limits)).revision;
  });
  if (revision === undefined || !mayBeLost(revision)) return;
  const text =
    'the store was recovered after writes that had not been flushed, and may have lost them: read what is there, repeat what is missing, and flush again';
  throw new QuorateError('writes-lost', text);
}
