/** A manual recovery may lose more than a push anyway, so there no item waits for a failing bucket. */
import { after } from '../../ports/sleep.ts';
import { flushesOf } from '../items/push-backups.ts';
import type { Core } from '../runtime/core.ts';
import { perStore } from '../runtime/per-store.ts';

/** An upload that takes longer counts as failing. */
const uploadMsMax = 3_000;

const bucketOf = perStore(() => ({ isFailing: false }));

export function mayWaitForBucket(core: Core): boolean {
  // It is undefined without `cluster`.
  const { recoversAutomatically } = core.executor.cluster;
  return recoversAutomatically || (recoversAutomatically === false && !bucketOf(core).isFailing);
}

/** Resolves to whether the upload has succeeded. With `recover: 'auto'`, it rejects instead of giving up. */
export function unlessFailing(core: Core, upload: Promise<void>): Promise<boolean> {
  const uploaded = upload.then(() => true);
  if (core.executor.cluster.recoversAutomatically) return uploaded;
  return new Promise((resolve) => {
    const giveUp = (err?: unknown): void => {
      noteFailing(core, err);
      resolve(false);
    };
    const cancel = after(core.clock, uploadMsMax, giveUp);
    uploaded.then(resolve, giveUp).finally(cancel);
  });
}

/** No item waits until an upload has succeeded again. */
function noteFailing(core: Core, err: unknown): void {
  const bucket = bucketOf(core);
  if (bucket.isFailing || core.client.closed.aborted) return;
  bucket.isFailing = true;
  core.logger.warn(
    { err },
    'the bucket is failing or slow, so pushed items start before they are backed up',
  );
  void core.client
    .persist({ action: 'upload to the bucket' }, () => flushesOf(core).paced.upload({}))
    .then(() => {
      bucket.isFailing = false;
    });
}
