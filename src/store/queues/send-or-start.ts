/** Turns a call of `workflow.sendOrStart()` into one command, which has both the event and the push. */

import { readOptions, wrongValue } from '../../base/known-options.ts';
import { type SendOutcome, sendOrStart } from '../../primitives/workflow/send-or-start.ts';
import { idText, itemOptionNames, readId, type SendOptions } from '../items/options.ts';
import { describePush } from '../items/push-args.ts';
import type { QueueContext } from '../items/queue-context.ts';
import { fenceOf, writeOptionNames } from '../runtime/options.ts';
import { encodeForCall, type Format } from '../values/formats.ts';
import type { ItemOptions } from '../writes/item-options.ts';
import { describeEvent } from './describe-event.ts';
import type { StoredSettings } from './stored-settings.ts';

/** Options of `sendOrStart()`. Those of an item apply to a run that it starts. */
export interface SendOrStartOptions<Given>
  extends SendOptions,
    Omit<ItemOptions, 'id' | 'ifExists' | 'delayMaxMs'> {
  /** The payload of a run that this event starts, at once or after the current run. */
  readonly start: Given;
}

const {
  id: _id,
  ifExists: _ifExists,
  delayMaxMs: _delayMaxMs,
  ...startOptionNames
} = itemOptionNames;
const optionNames = {
  ...writeOptionNames,
  ...startOptionNames,
  idempotencyKey: readId,
  start: true,
} as const;

export async function sendOrStartRun(
  context: QueueContext,
  settings: StoredSettings,
  given: readonly [id: string, name: string, event: unknown],
  options: Partial<SendOrStartOptions<unknown>>,
): Promise<SendOutcome> {
  options = readOptions(options, optionNames);
  const { start } = options;
  if (start === undefined) throw wrongValue('start', start, 'the payload of a new run, or null');
  const { core, queue, format } = context;
  const event = describeEvent(queue, given, options);
  // A run may send an event to itself, which is no push of its own id.
  const { push } = describePush(context, { ...options, id: idText(given[0]), ifExists: 'ignore' });
  const args = { ...event, start: push, holding: fenceOf(options.holding) };
  const encoding = encodeForCall(format as Format<unknown>, start, core.executor.cluster);
  // Without a pause, the event keeps its place among the caller's other writes.
  const blobs = [ArrayBuffer.isView(encoding) ? encoding : await encoding];
  return new Promise<SendOutcome>((resolve, reject) => {
    const proceed = (): void =>
      resolve(core.executor.run(sendOrStart, args, options, blobs).then(({ value }) => value));
    settings.before({ proceed, reject }, options, { rule: sendOrStart, args, blobs }, [push]);
  });
}
