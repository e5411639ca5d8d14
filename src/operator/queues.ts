/** Queue administration that the console and `quorate queue` share. Neither knows a queue's format. */

import { QuorateError } from '../base/errors.ts';
import { sendEvent } from '../primitives/workflow/steps.ts';
import { strictText, wireName } from '../store/backends/key-layout.ts';
import type { RetryOptions } from '../store/items/options.ts';
import type { StoredChunk } from '../store/output/output-reader.ts';
import { describeEvent } from '../store/queues/describe-event.ts';
import { Queue } from '../store/queues/queue.ts';
import type { Core } from '../store/runtime/core.ts';
import type { Schedules } from '../store/stored-schedules/schedules.ts';
import { bytes } from '../store/values/formats.ts';
import type { ItemAction } from './item-actions.ts';

type RawQueue = Queue<Uint8Array>;

/** A payload as text, or as base64 if it is not UTF-8. */
export function payloadOf(bytes: Uint8Array): { encoding: 'utf8' | 'base64'; text: string } {
  try {
    return { encoding: 'utf8', text: strictText(bytes) };
  } catch {
    return { encoding: 'base64', text: bytes.toBase64() };
  }
}

/**
 * A JSON string's text, a line for other JSON or for base64, and raw or other text as it is.
 * @param textIn finds the text that a JSON value only wraps
 */
export function chunkText(
  { bytes, isRaw }: StoredChunk,
  textIn = (value: unknown) => value,
): string {
  const { encoding, text } = payloadOf(bytes);
  if (encoding === 'base64') return `base64:${text}\n`;
  if (isRaw) return text;
  try {
    const value: unknown = JSON.parse(text);
    if (JSON.stringify(value) !== text) return text;
    const inner = textIn(value);
    return typeof inner === 'string' ? inner : `${text}\n`;
  } catch {
    return text;
  }
}

/** @throws QuorateError `item-not-found` if the item is gone or in another state */
export async function applyToItem(
  queue: RawQueue,
  action: Exclude<ItemAction, 'run-now'>,
  id: string,
  retry: Pick<RetryOptions, 'from' | 'keys'> = {},
): Promise<void> {
  if (await (action === 'retry' ? queue.retry(id, retry) : queue[action](id))) return;
  const kind = { retry: 'failed', cancel: 'unfinished', discard: 'finished' }[action];
  throw new QuorateError(
    'item-not-found',
    `cannot ${action} "${id}": queue "${queue.name}" has no ${kind} item with this id`,
  );
}

/** The succeeded steps to ask the operator about, if the error rejects a retry for lack of `keys`. */
export function keyQuestionOf(error: unknown): { steps: string[]; count: number } | undefined {
  if (!(error instanceof QuorateError) || error.details.setting !== 'keys') return undefined;
  const { steps, count } = error.details;
  return Array.isArray(steps) ? { steps, count: Number(count) } : undefined;
}

/**
 * Sends an event whose value an operator has typed. An empty text stands for null.
 * @returns whether the item was waiting for it just before, which reveals a misspelt name
 * @throws QuorateError `invalid-config`, `item-not-found`
 */
export async function sendToItem(
  core: Core,
  item: { readonly queue: string; readonly id: string; readonly seen?: string | undefined },
  event: {
    readonly name: string;
    readonly json: string;
    readonly idempotencyKey?: string | undefined;
  },
): Promise<{ isAwaited: boolean }> {
  const { name, json, idempotencyKey } = event;
  let value: unknown;
  try {
    // `trim` also removes a byte order mark.
    value = JSON.parse(json.trim() || 'null');
  } catch (cause) {
    const text = `the value of event "${name}" is not JSON: put a text in double quotes (${Object(cause).message})`;
    throw new QuorateError('invalid-config', text);
  }
  const { id, seen } = item;
  const queue = new Queue(core, item.queue, bytes, {});
  const steps = (await queue.get(id))?.steps ?? [];
  const args = describeEvent(
    wireName(queue.name),
    [id, name, value],
    idempotencyKey === undefined ? {} : { idempotencyKey },
  );
  if ((await core.executor.run(sendEvent, { ...args, seen })).value)
    return {
      isAwaited: steps.some((step) => step.kind === 'wait' && step.name === name && !step.endedAt),
    };
  throw new QuorateError(
    'item-not-found',
    `cannot send "${name}" to "${id}": queue "${queue.name}" has no unfinished or failed item with this id`,
  );
}

/** Turns the path `delivery/0/shipped` into `delivery › shipped`. A repeated race or map gets a number. */
export function branchText(path: string): string {
  const parts = path.split('/').map((part) => part.replace(/%2[5F]/g, decodeURIComponent));
  const groups: string[] = [];
  for (let at = 0; at < parts.length; at += 3) {
    const [name, occurrence, key] = parts.slice(at, at + 3);
    groups.push(`${name}${occurrence === '0' ? '' : ` #${Number(occurrence) + 1}`} › ${key}`);
  }
  return groups.join(' › ');
}

export function schedulesOf(core: Core, queue: string): Schedules<Uint8Array> {
  return new Queue(core, queue, bytes, {}).schedules;
}

/** @throws QuorateError `item-not-found` */
export async function applyToSchedule(
  core: Core,
  queue: string,
  action: 'pause' | 'resume',
  id: string,
): Promise<void> {
  if (await schedulesOf(core, queue)[action](id)) return;
  const text = `cannot ${action} "${id}": queue "${queue}" has no schedule with this id`;
  throw new QuorateError('item-not-found', text);
}
