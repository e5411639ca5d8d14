/** Notices when a virtual process starts something that takes real time. */
import { createHook } from 'node:async_hooks';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Cancel } from '../../ports/callbacks.ts';
import { isCalledByApplication, sourceLine } from './source-line.ts';
import { type VirtualProcess, virtualProcess } from './virtual-process.ts';
import { adopt, type NodeTimer } from './virtual-timers.ts';

/** By the type of Node's async resource. Pipes and terminals are missing, so that `console.log()` works. */
const kinds: Readonly<Record<string, string>> = {
  FSREQCALLBACK: 'a file',
  FSREQPROMISE: 'a file',
  TCPWRAP: 'the network',
  TCPSERVERWRAP: 'the network',
  UDPWRAP: 'the network',
  PIPECONNECTWRAP: 'the network',
  HTTPCLIENTREQUEST: 'the network',
  GETADDRINFOREQWRAP: 'the network',
  QUERYWRAP: 'the network',
  PROCESSWRAP: 'a child process',
  WORKER: 'a worker thread',
};

const threadPool = "Node's thread pool (crypto and zlib also have synchronous calls)";

/** A request on a pooled connection creates no resource. */
const fetches = 'undici:request:create';

/** A synchronous call of `zlib` or `crypto` creates the same resource, but gives it no callback. */
function checkComputation(
  owner: VirtualProcess,
  resource: { ondone?: unknown; cb?: unknown },
): void {
  const line = sourceLine();
  queueMicrotask(() => {
    if (resource.ondone || resource.cb) owner.onRealIo(threadPool, line);
  });
}

export function watchRealIo(): Cancel {
  const init = (_id: number, type: string, _trigger: number, resource: object): void => {
    const owner = virtualProcess.getStore();
    if (owner === undefined) return;
    if (Object.hasOwn(kinds, type)) owner.onRealIo(kinds[type]!, sourceLine());
    else if (type === 'ZLIB' || type.endsWith('REQUEST')) checkComputation(owner, resource);
    // The application took its `setTimeout` before the simulation began. A test runner does so on purpose.
    else if (type === 'Timeout' && isCalledByApplication()) adopt(owner, resource as NodeTimer);
  };
  const onFetch = (): void => virtualProcess.getStore()?.onRealIo('the network', sourceLine());
  const hook = createHook({ init, trackPromises: false }).enable();
  subscribe(fetches, onFetch);
  return () => {
    hook.disable();
    unsubscribe(fetches, onFetch);
  };
}
