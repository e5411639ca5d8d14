/**
 * An automatic recovery can lose a push after its item has run. The producer then repeats the push, and the
 * store gives it another incarnation. So a push must be in the bucket before anything that derives from its
 * incarnation takes effect: a child, a pushed item, the next history, or a step key with a generation.
 */
import type { Changes } from '../../primitives/changes.ts';
import { incarnationOf } from '../../primitives/queue/incarnation.ts';
import { Flushes } from '../flush.ts';
import { isDerived } from '../items/derived-ids.ts';
import type { Core } from '../runtime/core.ts';
import type { StepHost } from './step-host.ts';

type Host = Pick<StepHost, 'context' | 'claim' | 'details' | 'session'>;

const flushes = new WeakMap<Core, Flushes>();

/** An upload covers the pushes before this cluster time. It belongs to a session, because a recovery ends those. */
interface Upload {
  readonly untilMs: number;
  readonly done: Promise<void>;
}

const backedUpUntilMs = new WeakMap<Host['session'], number>();
const latestUploads = new WeakMap<Host['session'], Upload>();
const backedUpAttempts = new WeakSet<Host>();

const isPushedBefore = ({ details }: Host, timeMs = 0): boolean =>
  (details.pushedMs ?? Number.POSITIVE_INFINITY) < timeMs;

export const hasPushes = (changes: Changes | undefined): boolean =>
  Boolean(changes?.pushes?.length);

export function needsBackup(host: Host): boolean {
  const { context, claim, details, session } = host;
  const { cluster } = context.core.executor;
  // A deploy can switch it on while a connected store keeps running.
  if (cluster.recoversAutomatically === false) cluster.refreshFeatures();
  if (!cluster.recoversAutomatically) return false;
  const incarnation = incarnationOf(claim.id, details);
  // Its parent derives the same incarnation again, and was backed up itself.
  if (incarnation === undefined || isDerived(incarnation)) return false;
  return !isPushedBefore(host, backedUpUntilMs.get(session)) && !backedUpAttempts.has(host);
}

/** One attempt to get the item's push into the bucket. All handlers of a store share the uploads. */
export async function backUpPush(host: Host): Promise<void> {
  const { session } = host;
  const latest = latestUploads.get(session);
  const upload = latest && isPushedBefore(host, latest.untilMs) ? latest : startUpload(host);
  try {
    await upload.done;
  } finally {
    if (latestUploads.get(session) === upload) latestUploads.delete(session);
  }
  backedUpAttempts.add(host);
  backedUpUntilMs.set(session, Math.max(upload.untilMs, backedUpUntilMs.get(session) ?? 0));
}

function startUpload({ context: { core }, details, session }: Host): Upload {
  const shared = flushes.get(core) ?? new Flushes(core.client);
  flushes.set(core, shared);
  // The claim has committed, and with it every push of an earlier time.
  const upload = { untilMs: details.startedMs ?? 0, done: shared.upload({}) };
  latestUploads.set(session, upload);
  return upload;
}

/** Sends a command that needs the backup. If a recovery comes in between, the command finds its claim ended. */
export function afterBackup<Result>(host: Host, send: () => Promise<Result>): Promise<Result> {
  return needsBackup(host) ? backUpPush(host).then(send) : send();
}
