/** The entry point of the worker thread that `openStore({ thread: true })` starts. */
import { nodePorts } from '../platform/node-ports.ts';
import { parentThread } from '../platform/process/store-thread.ts';
import { hostMember } from '../store/thread/member-host.ts';
import { serveConsoles } from './console-host.ts';

const parent = parentThread();
if (parent !== undefined) hostMember(parent, nodePorts, serveConsoles);
