/**
 * An automatic recovery can lose a push after its item has run. The producer then repeats the push, and the
 * store gives it another incarnation. So a push must be in the bucket before anything that derives from its
 * incarnation takes effect: a child, a pushed item, the next history, or a step key with a generation.
 */

import { CancelController } from '../../base/cancel-signal.ts';
import type { Changes } from '../../primitives/changes.ts';
import { incarnationOf, isDerived } from '../../primitives/queue/incarnation.ts';
import { itemOutcomes } from '../../primitives/queue/inspect.ts';
import { reportProgress } from '../../primitives/queue/work.ts';
import { Flushes } from '../runtime/flush.ts';
import { perStore } from '../runtime/per-store.ts';
import type { HeldItem } from './held-item.ts';

/** An upload covers the pushes before this cluster time. */
interface Upload {
  readonly untilMs: number;
  readonly done: Promise<void>;
}

/** Most uploads end sooner, and so cost no renewal of the claim. */
const firstRenewalMs = 500;

/** The pauses before each look for a caller of `result()`, whose call can arrive just after the claim. */
const awaitedChecksMs = [0, 10, 100];

export const flushesOf = perStore(({ client }) => ({
  paced: new Flushes(client, 'paced-upload'),
  prompt: new Flushes(client, 'upload'),
}));
/** These two belong to a session, because a recovery ends those. */
const backedUpUntilMs = new WeakMap<HeldItem['session'], number>();
const latestUploads = new WeakMap<HeldItem['session'], Upload>();
/** The calls of one attempt share a wait. */
const backups = new WeakMap<HeldItem, Promise<void> | 'done'>();

const isPushedBefore = ({ details }: HeldItem, timeMs = 0): boolean =>
  (details.pushedMs ?? Number.POSITIVE_INFINITY) < timeMs;

export const hasPushes = (changes: Changes | undefined): boolean =>
  Boolean(changes?.pushes?.length);

export function needsBackup(host: HeldItem): boolean {
  const { context, claim, details } = host;
  const { cluster } = context.core.executor;
  if (!cluster.recoversAutomatically) {
    // While a connected store keeps running, a deploy can switch it on.
    if (cluster.recoversAutomatically === false && cluster.isNative) cluster.refreshFeatures();
    return false;
  }
  const incarnation = incarnationOf(claim.id, details);
  // Its parent derives the same incarnation again, and was backed up itself.
  if (incarnation === undefined || isDerived(incarnation)) return false;
  return !isBackedUp(host);
}

export const isBackedUp = (host: HeldItem): boolean =>
  isPushedBefore(host, backedUpUntilMs.get(host.session)) || backups.get(host) === 'done';

/** One try to get the item's push into the bucket. It keeps the claim, because an outage is not the item's fault. */
export async function backUpPush(host: HeldItem): Promise<void> {
  const known = backups.get(host);
  if (known !== undefined) return known === 'done' ? undefined : known;
  const ended = new CancelController();
  const backup = joinUpload(host, ended).then(
    () => void backups.set(host, 'done'),
    async (error: unknown) => {
      // Uploads that fail at once never last until a renewal.
      await renewClaim(host);
      backups.delete(host);
      throw error;
    },
  );
  backups.set(host, backup);
  void keepClaim(host, ended);
  await backup.finally(() => ended.fire(undefined));
}

/** Sends a command that needs the backup. If a recovery comes in between, the command finds its claim ended. */
export function afterBackup<Result>(host: HeldItem, send: () => Promise<Result>): Promise<Result> {
  return needsBackup(host) ? backUpPush(host).then(send) : send();
}

/** All handlers of a store share the uploads. */
async function joinUpload(host: HeldItem, ended: CancelController): Promise<void> {
  const { session } = host;
  const latest = latestUploads.get(session);
  const upload = latest && isPushedBefore(host, latest.untilMs) ? latest : startUpload(host);
  try {
    await Promise.race([upload.done, hurryIfAwaited(host, upload, ended)]);
  } finally {
    if (latestUploads.get(session) === upload) latestUploads.delete(session);
  }
  backedUpUntilMs.set(session, Math.max(upload.untilMs, backedUpUntilMs.get(session) ?? 0));
}

function startUpload({ context: { core }, details, session }: HeldItem): Upload {
  // The claim has committed, and with it every push of an earlier time.
  const upload = { untilMs: details.startedMs ?? 0, done: flushesOf(core).paced.upload({}) };
  latestUploads.set(session, upload);
  return upload;
}

/** Resolves when what `upload` covers is in the bucket, which is sooner if a caller waits for the item. */
async function hurryIfAwaited(
  host: HeldItem,
  upload: Upload,
  ended: CancelController,
): Promise<void> {
  const { core } = host.context;
  for (const pauseMs of awaitedChecksMs) {
    if (pauseMs > 0) await core.client.rest(pauseMs, ended);
    if (ended.aborted) break;
    if (await isAwaited(host)) return flushesOf(core).prompt.upload({ signal: ended });
  }
  return upload.done;
}

/** Never rejects: the answer only affects the delay. */
async function isAwaited({
  context: { core, queue, name },
  claim,
  id,
}: HeldItem): Promise<boolean> {
  try {
    const { value } = await core.executor.run(itemOutcomes, { queue, ids: [claim.id] });
    return value.isAwaited === true;
  } catch (err) {
    core.logger.debug({ queue: name, id, err }, 'could not check whether a result is awaited');
    return false;
  }
}

async function keepClaim(host: HeldItem, ended: CancelController): Promise<void> {
  const { core, policy } = host.context;
  const everyMs = policy.visibilityMs / 3;
  await core.client.rest(Math.min(firstRenewalMs, everyMs), ended);
  while (!ended.aborted && !core.client.closed.aborted) {
    await renewClaim(host);
    await core.client.rest(everyMs, ended);
  }
}

/** Never rejects: the command that follows the backup shows whether the claim has lasted. */
async function renewClaim(host: HeldItem): Promise<void> {
  const { core, queue, name } = host.context;
  try {
    await core.executor.run(reportProgress, { queue, claim: host.claim });
    host.renewed();
  } catch (err) {
    core.logger.debug({ queue: name, id: host.id, err }, 'could not renew a claim');
  }
}
