import { once } from 'node:events';
import { eventStream } from 'quorate/store';

/** Streams a live query. All browsers share its runs, and a slow one skips to the latest result. */
export const streamQuery = (machine, name) => (request, response) =>
  eventStream(machine.live[name](), request, response);

/** Streams a topic. Offsets are the event ids, so a browser can continue on another instance. */
export const streamTopic = (topic) =>
  streamMessages(async function* (request, signal) {
    const after = Number(request.get('last-event-id') ?? request.query.after) || 0;
    try {
      yield* topic.subscribe({ after, signal });
    } catch (error) {
      if (error.code !== 'subscriber-behind' && error.code !== 'out-of-range') throw error;
      // The topic does not have that offset, so continue with new messages.
      yield* topic.subscribe({ signal });
    }
  });

/** Streams a channel. A browser that reconnects gets only new messages. */
export const streamChannel = (channel) =>
  streamMessages((_request, signal) => channel.subscribe({ signal }));

function streamMessages(subscribe) {
  return async (request, response) => {
    // The browser may have left while earlier middleware ran.
    if (response.destroyed) return;
    const closed = new AbortController();
    response.on('close', () => closed.abort());
    // Without these headers, nginx and `compression()` hold the events back.
    response.set({ 'x-accel-buffering': 'no', 'cache-control': 'no-store, no-transform' });
    response.type('text/event-stream').write('retry: 500\n\n');
    for await (const { offset = '', value } of subscribe(request, closed.signal)) {
      // Waiting for `drain` keeps a slow browser from filling this process's memory.
      if (!response.write(`id: ${offset}\ndata: ${JSON.stringify(value)}\n\n`))
        await once(response, 'drain', { signal: closed.signal }).catch(() => closed.abort());
    }
    response.end();
  };
}
