/**
 * A table of operating system differences, so that no other module checks the platform. Only Linux
 * is tested on every change; a workflow runs the suites on the others.
 */
import { constants } from 'node:fs';

/** The differences that matter to files and locks. */
export interface SystemProfile {
  /**
   * Whether a directory can be opened and synced. Windows cannot; NTFS journals names in order, and
   * syncing any file forces the journal.
   */
  readonly syncsDirectories: boolean;
  /**
   * The flag that makes a write durable before it returns, saving a system call and a thread's round
   * trip, or `null`. macOS and Windows know such a flag, but do not empty the drive's cache for
   * it as their fsync (F_FULLFSYNC, FlushFileBuffers) does.
   */
  readonly durableWriteFlag: number | null;
  /** The flag that makes writes bypass the page cache, or `null`. */
  readonly directWriteFlag: number | null;
  /**
   * Flags that make `open` take an exclusive kernel lock until the file is closed, or `null` if
   * unsupported. macOS: O_EXLOCK with O_NONBLOCK, a flock. Windows: libuv's UV_FS_O_EXLOCK, which
   * disables file sharing.
   */
  readonly exclusiveOpenFlags: number | null;
  /**
   * How long to retry a rename that failed because the file is in use. On Windows, virus scanners
   * and indexers briefly open new files.
   */
  readonly renameRetryMsMax: number;
  /** Whether a file that LMDB has open can be renamed or replaced. */
  readonly renamesOpenFiles: boolean;
  /** Error codes that mean "in use" here, even if they mean "permission denied" elsewhere. */
  readonly inUseErrors: readonly string[];
}

const posix: SystemProfile = {
  syncsDirectories: true,
  durableWriteFlag: null,
  directWriteFlag: null,
  exclusiveOpenFlags: null,
  renameRetryMsMax: 0,
  renamesOpenFiles: true,
  inUseErrors: ['EBUSY', 'ETXTBSY'],
};

const linux: SystemProfile = {
  ...posix,
  durableWriteFlag: constants.O_DSYNC,
  directWriteFlag: constants.O_DIRECT,
};
const macos: SystemProfile = { ...posix, exclusiveOpenFlags: 0x20 | 0x4 };
const windows: SystemProfile = {
  syncsDirectories: false,
  durableWriteFlag: null,
  directWriteFlag: null,
  exclusiveOpenFlags: 0x10000000,
  renameRetryMsMax: 2_000,
  renamesOpenFiles: false,
  inUseErrors: ['EBUSY', 'EPERM', 'EACCES'],
};

/** Returns the profile for a `process.platform` value, by default the current one. */
export function systemProfile(platform: NodeJS.Platform = process.platform): SystemProfile {
  switch (platform) {
    case 'win32':
      return windows;
    case 'darwin':
    case 'freebsd':
      return macos;
    case 'linux':
    case 'android':
      return linux;
    default:
      return posix;
  }
}
