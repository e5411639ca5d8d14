/** Console calls that push and change a queue's items. */
import { QuorateError } from '../base/errors.ts';
import { hasCode } from '../base/has-code.ts';
import { type ItemAction, statesOf } from '../operator/item-actions.ts';
import {
  changeAll,
  changeItem,
  type Extent,
  type Place,
  stampOfItem,
} from '../operator/item-changes.ts';
import { keyQuestionOf, sendToItem } from '../operator/queues.ts';
import { type Described, getItem } from '../primitives/queue/inspect.ts';
import { itemStates } from '../primitives/queue/lifecycle.ts';
import { keyChoices } from '../primitives/workflow/step-keys.ts';
import { isTransient, withOutcome } from '../store/backends/calls/failures.ts';
import { wireName } from '../store/backends/key-layout.ts';
import type { QueueOptions } from '../store/items/options.ts';
import { purgeQueue } from '../store/queues/purge.ts';
import { Queue } from '../store/queues/queue.ts';
import type { Core } from '../store/runtime/core.ts';
import { bytes } from '../store/values/formats.ts';
import type { DataCalls } from './call.ts';
import { withStore } from './caller-store.ts';
import type { Fields } from './fields.ts';
import { pageItems } from './queue-protocol.ts';
import { Conflict, checkSeen } from './stamps.ts';

const actions = Object.keys(statesOf) as ItemAction[];

export const itemActionCalls: DataCalls = {
  'change-item': withStore('write', async (fields, core) => {
    const target = {
      ...targetOf(fields),
      ...(fields.has('from') && { from: fields.text('from') }),
      ...(fields.has('keys') && { keys: fields.oneOf('keys', keyChoices) }),
    };
    try {
      if (await changeItem(placeOf(fields, core), fields.oneOf('action', actions), target))
        return { changed: 1 };
    } catch (error) {
      // The page shows the steps, and asks. Other callers get the error.
      const question = fields.flag('asksForKeys') ? keyQuestionOf(error) : undefined;
      if (question === undefined) throw error;
      return { changed: 0, question };
    }
    const subject = `item "${fields.text('id')}"`;
    if (fields.text('action') !== 'run-now') throw new Conflict(subject);
    const item = await checkItem(fields, core);
    if (item?.state === 'delayed' && item.steps?.some(({ retryAtMs }) => retryAtMs !== undefined))
      core.executor.cluster.requireKnown('ended-backoffs', "Run now in a step's backoff");
    const text = `${subject} cannot be run now: it is not delayed, or it waits for newer code`;
    throw new QuorateError('invalid-input', text);
  }),

  /** Changes the listed `items`, or else those of a state. */
  'change-items': withStore('write', async (fields, core) => {
    const place = placeOf(fields, core);
    const action = fields.oneOf('action', actions);
    if (!fields.has('items'))
      return changeAll(place, action, fields.oneOf('state', itemStates), extentIn(fields)).catch(
        throwInterrupted,
      );
    const targets = fields.list('items', pageItems).map(targetOf);
    const outcomes = await Promise.all(
      targets.map((each) => changeItem(place, action, each)),
    ).catch(throwInterrupted);
    return { changed: outcomes.filter(Boolean).length };
  }),

  'purge-items': withStore('write', async (fields, core) => {
    const state = fields.oneOf('state', ['completed', 'cancelled']);
    return { changed: await purgeQueue(placeOf(fields, core), state, {}, fields.text('newest')) };
  }),

  /** The id is required, so that repeating the request after a lost response pushes no second item. */
  'push-item': withStore('write', async (fields, core) => {
    const queue = queueOf(fields, core, { version: fields.integer('version', 0) });
    const id = await queue.push(fields.bytes('payload'), {
      id: fields.text('id'),
      ifExists: 'throw',
      ...(fields.has('name') && { name: fields.text('name') }),
      ...(fields.has('tenant') && { tenant: fields.text('tenant') }),
      ...(fields.has('group') && { group: fields.text('group') }),
      ...(fields.has('priority') && { priority: fields.number('priority') }),
    });
    return { id };
  }),

  'send-event': withStore('write', async (fields, core) => {
    await checkItem(fields, core);
    const event = { name: fields.text('name').trim(), json: fields.text('value') };
    const seen = core.executor.cluster.has('item-stamps') ? fields.optionalText('seen') : undefined;
    const item = { queue: fields.text('queue'), id: fields.text('id'), seen };
    return sendToItem(core, item, event).catch(async (error: unknown) => {
      if (hasCode(error, 'item-not-found')) await checkItem(fields, core);
      throw error;
    });
  }),
};

export function placeOf(fields: Fields, core: Core): Place {
  return { core, queue: wireName(fields.text('queue')) };
}

export function queueOf(fields: Fields, core: Core, options: QueueOptions = {}): Queue<Uint8Array> {
  return new Queue(core, fields.text('queue'), bytes, options);
}

/** @throws Conflict */
async function checkItem(fields: Fields, core: Core): Promise<Described | null> {
  const id = fields.text('id');
  const { queue } = placeOf(fields, core);
  const { value: item } = await core.executor.run(getItem, { queue, id: wireName(id) });
  checkSeen(fields, item ? stampOfItem(item) : undefined, `item "${id}"`);
  return item;
}

/** A bulk action may have changed other items before one of its calls failed. */
function throwInterrupted(error: unknown): never {
  throw isTransient(error) ? withOutcome(error, true) : error;
}

function targetOf(fields: Fields) {
  return { id: wireName(fields.text('id')), seen: fields.optionalText('seen') };
}

function extentIn(fields: Fields): Extent | undefined {
  if (!fields.has('total')) return undefined;
  return { total: fields.integer('total'), newest: fields.optionalText('newest') };
}
