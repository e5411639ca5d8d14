/**
 * A browser opens at most six connections to a host, for all of its tabs. So one tab reads the streams, and
 * passes their messages on. The newest tab takes over, because it needs each stream from its start.
 *
 * @param handlers a function for each stream's path. It gets the value and the id of a message.
 */
export function followStreams(handlers) {
  const tabs = new BroadcastChannel('streams');
  const show = ({ path, data, id }) => handlers[path](JSON.parse(data), id);

  function read(path, signal) {
    if (signal.aborted) return;
    const source = new EventSource(path);
    signal.addEventListener('abort', () => source.close());
    source.addEventListener('message', ({ data, lastEventId: id }) => {
      show({ path, data, id });
      tabs.postMessage({ path, data, id });
    });
    // An EventSource reconnects by itself, but not after an error status, such as a proxy's 502.
    source.addEventListener('error', () => {
      if (source.readyState === EventSource.CLOSED) setTimeout(read, 1000, path, signal);
    });
  }

  function takeTurn(options) {
    const turn = new AbortController();
    const held = navigator.locks.request('streams', options, () => {
      tabs.onmessage = null;
      for (const path of Object.keys(handlers)) read(path, turn.signal);
      return new Promise(() => {});
    });
    // A newer tab took the lock. It comes back when that tab closes.
    held.catch((error) => {
      if (error.name !== 'AbortError') throw error;
      turn.abort();
      tabs.onmessage = ({ data }) => show(data);
      takeTurn({});
    });
  }

  takeTurn({ steal: true });
}
