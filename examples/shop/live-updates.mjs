/**
 * Streams a topic to a browser as server-sent events. Offsets are the event ids, so a browser that
 * reconnects to another instance continues where it stopped.
 */
export function streamTopic(topic) {
  return async (request, response) => {
    // The browser may have left while earlier middleware ran.
    if (response.destroyed) return;
    const closed = new AbortController();
    response.on('close', () => closed.abort());
    response.type('text/event-stream').write('retry: 500\n\n');

    const stream = async (after) => {
      for await (const { offset, value } of topic.subscribe({ after, signal: closed.signal })) {
        const event = `id: ${offset}\ndata: ${JSON.stringify(value)}\n\n`;
        // Waiting for the write keeps a slow browser from filling this process's memory.
        await new Promise((resolve) => response.write(event, resolve));
      }
    };
    try {
      await stream(Number(request.get('last-event-id')) || 0);
    } catch (error) {
      if (error.code !== 'subscriber-behind' && error.code !== 'out-of-range') throw error;
      // The topic does not have that offset, so continue with new messages.
      await stream(undefined);
    }
    response.end();
  };
}

/** Streams a channel. A browser that reconnects gets only new messages. */
export function streamChannel(channel) {
  return async (_request, response) => {
    if (response.destroyed) return;
    const closed = new AbortController();
    response.on('close', () => closed.abort());
    response.type('text/event-stream').write('retry: 500\n\n');
    for await (const { value } of channel.subscribe({ signal: closed.signal }))
      await new Promise((resolve) => response.write(`data: ${JSON.stringify(value)}\n\n`, resolve));
    response.end();
  };
}

/** Streams a live query. All browsers share its runs, and a slow one skips to the latest result. */
export function streamQuery(machine, name) {
  return async (_request, response) => {
    if (response.destroyed) return;
    const closed = new AbortController();
    response.on('close', () => closed.abort());
    response.type('text/event-stream').write('retry: 500\n\n');
    for await (const result of machine.live[name](undefined, { signal: closed.signal }))
      await new Promise((resolve) =>
        response.write(`data: ${JSON.stringify(result)}\n\n`, resolve),
      );
    response.end();
  };
}
