/**
 * A private ext4 on a loop device that can simulate a power loss. It shuts the file system down
 * without flushing the journal, which discards unsynced data. Needs root on Linux.
 */
import { execFileSync } from 'node:child_process';
import {
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import koffi from 'koffi';
import { until } from '../processes/waiting.ts';

const sizeBytes = 256 * 2 ** 20;
/** Other processes on the machine may hold the mount until they exit. */
const letGoMsMax = 60_000;
/** EXT4_IOC_SHUTDOWN. */
const shutdown = 0x8004587d;
/** EXT4_GOING_FLAGS_NOLOGFLUSH. */
const withoutFlushing = 2;

/** The reason why loop disks are unavailable here, or undefined if they are available. */
export function noLoopDisk(): string | undefined {
  if (process.platform !== 'linux') return 'needs the loop devices of Linux';
  if (process.getuid?.() !== 0) return 'needs root, to mount a file system';
  if (!existsSync('/dev/loop-control')) return 'needs loop devices';
  try {
    execFileSync('sh', ['-c', 'command -v mkfs.ext4 mount umount losetup'], {
      stdio: 'ignore',
    });
  } catch {
    return 'needs mkfs.ext4, mount and losetup';
  }
  try {
    new LoopDisk().remove();
  } catch (error) {
    return `this machine mounts no loop device: ${(error as Error).message.split('\n')[0]}`;
  }
  return undefined;
}

export class LoopDisk {
  readonly directory: string;
  readonly #root: string;
  readonly #image: string;
  #device = '';

  constructor() {
    // Prefer a RAM-backed image: the tests only depend on what the file system loses.
    const base = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();
    this.#root = mkdtempSync(path.join(base, 'quorate-disk-'));
    this.#image = path.join(this.#root, 'image');
    this.directory = path.join(this.#root, 'mounted');
    try {
      writeFileSync(this.#image, '');
      truncateSync(this.#image, sizeBytes);
      run('mkfs.ext4', '-q', '-F', this.#image);
      mkdirSync(this.directory);
      this.#device = run('losetup', '--find', '--show', this.#image).trim();
      this.#mount();
    } catch (error) {
      this.remove();
      throw error;
    }
  }

  #mount(): void {
    run('mount', '-t', 'ext4', this.#device, this.directory);
  }

  /** Simulates a power loss: nothing more reaches the disk, and unsynced data is lost. */
  losePower(): void {
    const ioctl = koffi.load(null).func('int ioctl(int file, unsigned long what, uint32_t *flags)');
    const file = openSync(this.directory, 'r');
    try {
      if (ioctl(file, shutdown, [withoutFlushing]) !== 0) {
        throw new Error(`ioctl failed: ${koffi.errno()}`);
      }
    } finally {
      closeSync(file);
    }
  }

  /** Simulates a reboot. No process may be using the disk. */
  async remount(): Promise<void> {
    await until('the disk to be let go', () => this.#unmounted() && !this.#isInUse(), letGoMsMax);
    this.#mount();
  }

  remove(): void {
    this.#unmounted();
    if (this.#device !== '') run('losetup', '--detach', this.#device);
    rmSync(this.#root, { recursive: true, force: true });
  }

  /** For a member in this process, whose store closes its files a moment after the member has closed. */
  async removeWhenIdle(): Promise<void> {
    await until('the disk to unmount', () => this.#unmounted());
    this.remove();
  }

  /**
   * A process that started meanwhile in its own mount namespace holds this mount until it exits.
   * Mounting again before then would return the file system that was shut down.
   */
  #isInUse(): boolean {
    return existsSync(`/sys/fs/ext4/${path.basename(this.#device)}`);
  }

  #unmounted(): boolean {
    try {
      run('umount', this.directory);
      return true;
    } catch (error) {
      return (error as Error).message.includes('not mounted');
    }
  }
}

function run(command: string, ...args: string[]): string {
  return execFileSync(command, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'pipe'] });
}
