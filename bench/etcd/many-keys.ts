/**
 * A closed-loop client over many keys, run in its own process. Each of `connections` × `streams`
 * callers sends its next request as soon as it has a response. It checks every status and measures
 * latency itself. It signals the end of its warm-up, then reports its results.
 */
import type { LoadRequest, LoadResult } from './load.ts';
import { keyOf, manyKeys, paths, putOf, rangeOf, txnOf } from './requests.ts';
import { Connection, percentile } from './unary.ts';

export async function manyKeysLoad(
  request: LoadRequest,
  onWarmedUp: () => void,
): Promise<LoadResult> {
  const path = paths[request.kind === 'serializable' ? 'range' : request.kind];
  const bodyOf: Record<LoadRequest['kind'], (key: string) => Buffer> = {
    put: putOf,
    txn: txnOf,
    range: (key) => rangeOf(key),
    serializable: (key) => rangeOf(key, true),
  };
  const bodies = Array.from({ length: manyKeys }, (_, at) => bodyOf[request.kind](keyOf('k', at)));

  const tookMs: number[] = [];
  let failed = 0;
  let counting = false;
  let stopped = false;
  // A stride that is coprime with the key count visits every key, in scattered order.
  let keyIndex = 0;

  function caller(connection: Connection): Promise<void> {
    return new Promise((resolve) => {
      const next = (): void => {
        if (stopped) return resolve();
        keyIndex = (keyIndex + 7919) % manyKeys;
        const startedMs = performance.now();
        const stream = connection.open(path, {
          ended: (status) => {
            if (status !== 0) failed++;
            else if (counting) tookMs.push(performance.now() - startedMs);
            if (failed > 1000) stopped = true;
            next();
          },
        });
        stream.end(bodies[keyIndex]);
      };
      next();
    });
  }

  const connections = Array.from(
    { length: request.connections },
    () => new Connection(request.port),
  );
  const callers = connections.flatMap((connection) =>
    Array.from({ length: request.streams }, () => caller(connection)),
  );
  const pause = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
  await pause(request.warmUpMs);
  counting = true;
  onWarmedUp();
  const startedMs = performance.now();
  await pause(request.seconds * 1000);
  counting = false;
  const seconds = (performance.now() - startedMs) / 1000;
  const sorted = Float64Array.from(tookMs).sort();
  const result: LoadResult = {
    count: sorted.length,
    seconds,
    medianMs: percentile(sorted, 0.5),
    p99Ms: percentile(sorted, 0.99),
    failed,
  };
  stopped = true;
  await Promise.all(callers);
  for (const connection of connections) connection.close();
  return result;
}
