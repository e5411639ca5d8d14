/**
 * The `share/` subdirectory of a data directory, which only its user can read.
 *
 *     lock*        held by the owner
 *     owner        the owner's version, socket and key
 *     socket.ID    its socket, if the system allows one here
 *     name         the member's name
 *     open         present from when a member is opened until it is closed for good
 *     store.ID/    each store's lock, which shows that it is alive, and its session file
 *
 * Only `name` is synced, because the rest means nothing after a reboot.
 */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import fs from 'node:fs';
import net from 'node:net';
import os from 'node:os';
import { join, resolve } from 'node:path';
import { QuorateError } from '../../base/errors.ts';
import { version } from '../../base/version.ts';
import type { DirectoryLock } from '../../ports/disk.ts';
import type {
  Departed,
  LocalLink,
  Ownership,
  SharedDirectory,
} from '../../ports/shared-directory.ts';
import { openLocalLink } from '../net/local-link.ts';
import { systemProfile } from '../process/system-profile.ts';
import { diskError, socketError, systemCode } from '../system-errors.ts';
import { lockDirectory } from './directory-lock.ts';
import { rename } from './durable-files.ts';
import { sessionFile } from './session-file.ts';

/**
 * The shortest socket path limit (macOS), less the terminator. Longer ones may be truncated
 * silently.
 */
const socketPathBytesMax = 103;
const ownerOnly = { mode: 0o600 };
const randomId = (bytes: number): string => randomBytes(bytes).toString('hex');

interface OwnerFile {
  readonly version: string;
  /**
   * The socket's absolute path, or its name within this directory, whose path can differ between
   * containers.
   */
  readonly socket: string;
  readonly key: string;
}

export class NodeSharedDirectory implements SharedDirectory {
  /** Absolute, because the working directory may change before a takeover. */
  readonly dataDir: string;
  readonly #at: string;
  readonly #own: string;
  #presence: DirectoryLock | undefined;

  constructor(dataDir: string) {
    this.dataDir = resolve(dataDir);
    this.#at = join(this.dataDir, 'share');
    this.#own = join(this.#at, `store.${randomId(8)}`);
  }

  enter(): Promise<void> {
    return using(this.#at, async () => {
      fs.mkdirSync(this.#at, { recursive: true, mode: 0o700 });
      fs.mkdirSync(this.#own, { recursive: true, mode: 0o700 });
      const stale = this.#presence;
      this.#presence = await lockDirectory(this.#own, '', systemProfile());
      if (stale !== undefined) await unlock(stale);
      // Mark that the lock was taken: only from now on does a free lock mean that this store has
      // exited.
      fs.writeFileSync(join(this.#own, 'entered'), '', ownerOnly);
    });
  }

  get wasDeleted(): boolean {
    return this.#presence !== undefined && !fs.existsSync(this.#own);
  }

  recordSession(lease: bigint): void {
    if (this.#presence !== undefined && !this.wasDeleted) sessionFile(this.#own).write(lease);
  }

  leave({ keepsSession }: { readonly keepsSession: boolean }): Promise<void> {
    const presence = this.#presence;
    this.#presence = undefined;
    return using(this.#at, async () => {
      try {
        if (keepsSession) fs.rmSync(join(this.#own, 'session'), { force: true });
      } finally {
        if (presence !== undefined) await unlock(presence);
      }
    });
  }

  tryOwn(): Promise<Ownership | undefined> {
    return using(this.#at, async () => {
      const lock = await tryLock(this.#at);
      return lock && new NodeOwnership(this.#at, this.#own, lock);
    });
  }

  async connect(): Promise<LocalLink> {
    const { link, owner } = await this.#dial().catch((cause: unknown) => {
      const isDenied = systemCode(cause) === 'EACCES';
      const text = `could not connect to the process that holds ${this.#at}: ${String(cause)}`;
      throw new QuorateError(isDenied ? 'permission-denied' : 'unreachable', text, { cause });
    });
    // The handshake's key proved that `owner` describes the current owner, so its version is
    // reliable.
    if (owner.version === version) return link;
    link.close();
    const text = `${this.#at} is held by a process with quorate ${owner.version}, but this one has ${version}: stop the processes of one version before you start the other`;
    throw new QuorateError('version-mismatch', text);
  }

  async #dial(): Promise<{ link: LocalLink; owner: OwnerFile }> {
    const owner: OwnerFile = JSON.parse(fs.readFileSync(join(this.#at, 'owner'), 'utf8'));
    const short = shortPath(this.#at);
    try {
      const socket = net.connect(resolve(short.path, owner.socket));
      return { link: await openLocalLink(socket, Buffer.from(owner.key, 'hex'), 'dialer'), owner };
    } finally {
      short.close();
    }
  }
}

class NodeOwnership implements Ownership {
  readonly #at: string;
  readonly #own: string;
  #lock: DirectoryLock;
  readonly #stopListening: (() => Promise<void>)[] = [];
  #surveyed: Promise<unknown> = Promise.resolve();

  constructor(at: string, own: string, lock: DirectoryLock) {
    this.#at = at;
    this.#own = own;
    this.#lock = lock;
  }

  memberName(given: string | undefined): string {
    const path = join(this.#at, 'name');
    return usingNow(path, () => {
      const last = fs.existsSync(path) ? fs.readFileSync(path, 'utf8') : '';
      const name = given ?? (last || `${os.hostname()}-${randomId(4)}`);
      if (name !== last) fs.writeFileSync(path, name, { ...ownerOnly, flush: true });
      return name;
    });
  }

  get needsLastClose(): boolean {
    return fs.existsSync(join(this.#at, 'open'));
  }

  set needsLastClose(isNeeded: boolean) {
    const path = join(this.#at, 'open');
    usingNow(path, () =>
      isNeeded ? fs.writeFileSync(path, '', ownerOnly) : fs.rmSync(path, { force: true }),
    );
  }

  retake(): Promise<void> {
    return using(this.#at, async () => {
      const stale = this.#lock;
      this.#lock = await lockDirectory(this.#at, '', systemProfile());
      await unlock(stale);
    });
  }

  listen(accepted: (link: LocalLink) => void): Promise<void> {
    return using(this.#at, async () => {
      for (const name of fs.readdirSync(this.#at))
        if (name.startsWith('socket.')) fs.rmSync(join(this.#at, name), { force: true });
      const key = randomBytes(32);
      const sockets = new Set<net.Socket>();
      const server = net.createServer((socket) => {
        sockets.add(socket);
        socket.on('close', () => sockets.delete(socket));
        // A failed handshake is reported by the side that dialed.
        openLocalLink(socket, key, 'listener').then(accepted, () => {});
      });
      const short = shortPath(this.#at);
      this.#stopListening.push(async () => {
        for (const socket of sockets) socket.destroy();
        await new Promise((closed) => server.close(closed));
        short.close();
      });
      const socket = socketName(short.path);
      // Without `exclusive`, a `node:cluster` worker would have the primary process listen.
      server.listen({ path: resolve(short.path, socket), exclusive: true });
      await once(server, 'listening').catch((error: unknown) => {
        throw socketError(error, { doing: `listening in ${this.#at}`, otherwise: 'socket-failed' });
      });
      // Ignore a failure to accept a connection: the other side dials again.
      server.on('error', () => {});
      const owner: OwnerFile = { version, socket, key: key.toString('hex') };
      fs.writeFileSync(join(this.#at, 'owner.tmp'), JSON.stringify(owner), ownerOnly);
      await rename(join(this.#at, 'owner.tmp'), join(this.#at, 'owner'));
    });
  }

  /**
   * Checks which stores are alive. Calls run one at a time, because checking an exited store's lock
   * takes that lock for a moment.
   */
  survey(): ReturnType<Ownership['survey']> {
    const survey = this.#surveyed.then(() => using(this.#at, () => this.#survey()));
    this.#surveyed = survey.catch(() => {});
    return survey;
  }

  async release(): Promise<void> {
    await this.#surveyed;
    for (const stop of this.#stopListening.splice(0)) await stop();
    await unlock(this.#lock);
  }

  async #survey(): ReturnType<Ownership['survey']> {
    let alive = 0;
    const departed: Departed[] = [];
    for (const name of fs.readdirSync(this.#at)) {
      const path = join(this.#at, name);
      if (path === this.#own || !name.startsWith('store.')) continue;
      if (!fs.existsSync(join(path, 'entered'))) continue;
      const lock = await tryLock(path);
      if (lock === undefined) {
        alive++;
        continue;
      }
      await unlock(lock);
      const remove = () => fs.promises.rm(path, { recursive: true, force: true });
      const forget = (): Promise<void> => {
        const removed = this.#surveyed.then(() => using(path, remove));
        this.#surveyed = removed.catch(() => {});
        return removed;
      };
      departed.push({ lease: sessionFile(path).read(), forget });
    }
    return { alive, departed };
  }
}

/** On Linux, a descriptor gives a directory a path that is short enough for a socket. */
function shortPath(at: string): { readonly path: string; close(): void } {
  if (!fs.existsSync('/proc/self/fd')) return { path: at, close: () => {} };
  const descriptor = fs.openSync(at, fs.constants.O_RDONLY);
  return { path: `/proc/self/fd/${descriptor}`, close: () => fs.closeSync(descriptor) };
}

function socketName(directory: string): string {
  const name = `socket.${randomId(8)}`;
  if (process.platform === 'win32') return `\\\\.\\pipe\\quorate.${name}`;
  const fits = (path: string): boolean => Buffer.byteLength(path) <= socketPathBytesMax;
  if (fits(join(directory, name))) return name;
  const temporary = join(os.tmpdir(), `quorate.${name}`);
  return fits(temporary) ? temporary : `/tmp/quorate.${name}`;
}

async function tryLock(at: string): Promise<DirectoryLock | undefined> {
  try {
    return await lockDirectory(at, '', systemProfile());
  } catch (error) {
    if (error instanceof QuorateError && error.code === 'directory-locked') return undefined;
    throw error;
  }
}

function unlock(lock: DirectoryLock): Promise<void> {
  return new Promise((done, failed) => lock.release((error) => (error ? failed(error) : done())));
}

function using<Result>(path: string, work: () => Promise<Result>): Promise<Result> {
  return work().catch((error: unknown) => {
    throw diskError(error, { path, doing: 'using' });
  });
}

function usingNow<Result>(path: string, work: () => Result): Result {
  try {
    return work();
  } catch (error) {
    throw diskError(error, { path, doing: 'using' });
  }
}
