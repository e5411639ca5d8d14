/**
 * Many watchers of one key, run in their own process. The next put is sent once all watchers have
 * the previous event. Latency runs from sending a put to each event's arrival. It signals the end
 * of its warm-up, then reports its results.
 */
import type { LoadFound, WatchRequest } from './load.ts';
import { keyOf, paths, putOf, watchOf } from './requests.ts';
import { Connection, percentile } from './unary.ts';

export async function watchersLoad(asked: WatchRequest, begun: () => void): Promise<LoadFound> {
  const key = keyOf('w', 0);
  const create = watchOf(key);
  const put = putOf(key);
  const perStream = asked.watchers / (asked.connections * asked.streams);

  let arrived = 0;
  let allArrived = (): void => {};
  let sentMs = 0;
  let counting = false;
  let over = false;
  let failed = 0;
  const delaysMs: number[] = [];

  const connections = Array.from({ length: asked.connections }, () => new Connection(asked.port));
  for (const connection of connections) {
    for (let at = 0; at < asked.streams; at++) {
      const stream = connection.open(paths.watch, {
        message: () => {
          if (counting) delaysMs.push(performance.now() - sentMs);
          arrived++;
          if (arrived === asked.watchers) allArrived();
        },
        ended: () => {
          if (!over) throw new Error('a stream of watches ended');
        },
      });
      for (let watch = 0; watch < perStream; watch++) stream.write(create);
    }
  }

  /** Calls `send` and waits until every watcher has received one message. */
  function everybody(send: () => void): Promise<void> {
    arrived = 0;
    return new Promise((resolve) => {
      allArrived = resolve;
      send();
    });
  }

  // First wait for every watch's creation response.
  if (arrived < asked.watchers) {
    await new Promise<void>((resolve) => {
      allArrived = resolve;
    });
  }
  const writer = new Connection(asked.port);
  const untilMs = { begin: performance.now() + asked.warmUpMs, end: Number.POSITIVE_INFINITY };
  let begunMs = 0;
  while (performance.now() < untilMs.end) {
    if (!counting && performance.now() >= untilMs.begin) {
      counting = true;
      begun();
      begunMs = performance.now();
      untilMs.end = begunMs + asked.seconds * 1000;
    }
    await everybody(() => {
      sentMs = performance.now();
      writer.call(paths.put, put).catch(() => failed++);
    });
  }
  const found = { ...summary(delaysMs), seconds: (performance.now() - begunMs) / 1000, failed };
  over = true;
  for (const connection of [...connections, writer]) connection.close();
  return found;
}

function summary(delaysMs: readonly number[]): Pick<LoadFound, 'count' | 'medianMs' | 'p99Ms'> {
  const sorted = Float64Array.from(delaysMs).sort();
  return {
    count: sorted.length,
    medianMs: percentile(sorted, 0.5),
    p99Ms: percentile(sorted, 0.99),
  };
}
