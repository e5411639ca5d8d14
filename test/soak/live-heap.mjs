/** Measures what a process keeps alive, in its main thread and the workers which that starts. Import it before they do. */
import { EventEmitter, once } from 'node:events';
import { Session } from 'node:inspector/promises';

/** The workers' own workers wait for I/O, and would not reply. */
const started = new Set();
process.on('worker', ({ threadId }) => started.add(`${threadId}`));

/** The bytes in these heaps, after a full collection of each. Only the inspector can collect a worker's. */
export async function liveHeapBytes() {
  const session = new Session();
  session.connect();
  /** @type {string[]} */
  const workers = [];
  const replies = new EventEmitter();
  session.on('NodeWorker.attachedToWorker', ({ params }) => {
    if (started.has(params.workerInfo.workerId)) workers.push(params.sessionId);
  });
  session.on('NodeWorker.receivedMessageFromWorker', ({ params }) =>
    replies.emit(params.sessionId, JSON.parse(params.message)),
  );
  /** @param {string} sessionId @param {string} method */
  const ask = async (sessionId, method) => {
    const reply = once(replies, sessionId);
    const message = JSON.stringify({ id: 1, method });
    await session.post('NodeWorker.sendMessageToWorker', { sessionId, message });
    return (await reply)[0].result;
  };
  await session.post('NodeWorker.enable', { waitForDebuggerOnStart: false });
  await session.post('HeapProfiler.collectGarbage');
  let bytes = process.memoryUsage().heapUsed;
  for (const worker of workers) {
    await ask(worker, 'HeapProfiler.collectGarbage');
    bytes += (await ask(worker, 'Runtime.getHeapUsage')).usedSize;
  }
  session.disconnect();
  if (workers.length === 0) throw new Error('found no worker to measure');
  return bytes;
}
