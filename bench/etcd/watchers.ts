/**
 * Many watchers of one key, run in their own process. The next put is sent once all watchers have
 * the previous event. Latency runs from sending a put to each event's arrival. It signals the end
 * of its warm-up, then reports its results.
 */
import type { LoadResult, WatchRequest } from './load.ts';
import { keyOf, paths, putOf, watchOf } from './requests.ts';
import { Connection, percentile } from './unary.ts';

export async function watchersLoad(
  request: WatchRequest,
  onWarmedUp: () => void,
): Promise<LoadResult> {
  const key = keyOf('w', 0);
  const create = watchOf(key);
  const put = putOf(key);
  const perStream = request.watchers / (request.connections * request.streams);

  let arrived = 0;
  let allArrived = (): void => {};
  let sentMs = 0;
  let counting = false;
  let stopped = false;
  let failed = 0;
  const delaysMs: number[] = [];

  const connections = Array.from(
    { length: request.connections },
    () => new Connection(request.port),
  );
  for (const connection of connections) {
    for (let at = 0; at < request.streams; at++) {
      const stream = connection.open(paths.watch, {
        message: () => {
          if (counting) delaysMs.push(performance.now() - sentMs);
          arrived++;
          if (arrived === request.watchers) allArrived();
        },
        ended: () => {
          if (!stopped) throw new Error('a stream of watches ended');
        },
      });
      for (let watch = 0; watch < perStream; watch++) stream.write(create);
    }
  }

  /** Calls `send` and waits until every watcher has received one message. */
  function sendAndAwaitAll(send: () => void): Promise<void> {
    arrived = 0;
    return new Promise((resolve) => {
      allArrived = resolve;
      send();
    });
  }

  // First wait for every watch's creation response.
  if (arrived < request.watchers) {
    await new Promise<void>((resolve) => {
      allArrived = resolve;
    });
  }
  const writer = new Connection(request.port);
  const untilMs = { begin: performance.now() + request.warmUpMs, end: Number.POSITIVE_INFINITY };
  let startedMs = 0;
  while (performance.now() < untilMs.end) {
    if (!counting && performance.now() >= untilMs.begin) {
      counting = true;
      onWarmedUp();
      startedMs = performance.now();
      untilMs.end = startedMs + request.seconds * 1000;
    }
    await sendAndAwaitAll(() => {
      sentMs = performance.now();
      writer.call(paths.put, put).catch(() => failed++);
    });
  }
  const result = { ...summary(delaysMs), seconds: (performance.now() - startedMs) / 1000, failed };
  stopped = true;
  for (const connection of [...connections, writer]) connection.close();
  return result;
}

function summary(delaysMs: readonly number[]): Pick<LoadResult, 'count' | 'medianMs' | 'p99Ms'> {
  const sorted = Float64Array.from(delaysMs).sort();
  return {
    count: sorted.length,
    medianMs: percentile(sorted, 0.5),
    p99Ms: percentile(sorted, 0.99),
  };
}
