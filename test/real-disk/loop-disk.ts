/**
 * An ext4 of its own on a loop device, whose power can be cut: the system's `shutdown` of a file
 * system without flushing its journal, after which what was not synced is gone. Needs root on Linux.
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
/** Others on the machine may have to end first. */
const letGoMsMax = 60_000;
/** EXT4_IOC_SHUTDOWN. */
const shutdown = 0x8004587d;
/** EXT4_GOING_FLAGS_NOLOGFLUSH. */
const withoutFlushing = 2;

/** Why there can be no such disk here; undefined where there can. */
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
    // In memory where there is some: what is tested is what the file system loses.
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

  /** The power goes: nothing more reaches the disk, and what was not synced is lost. */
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

  /** The machine comes back; nobody may use the disk. */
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
   * A process with mounts of its own, begun meanwhile, has this one as well for as long as it runs:
   * mounted once more, the disk would still be the one without power.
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
