/**
 * Converts system errors to `QuorateError`s, with the original code in `details.system` and the
 * original error as the cause.
 */
import { type ErrorCode, QuorateError } from '../base/errors.ts';
import { isError } from '../base/type-checks.ts';

/** An error with a system error code, as thrown by Node. */
export type SystemError = Error & { readonly code?: string };

/** `rmSync()` reports these errors only by the text of glibc, musl or macOS. */
const uncodedTexts: readonly (readonly [RegExp, string])[] = [
  [/^Too many open files in system/, 'ENFILE'],
  [/^(Too many open files|No file descriptors available)/, 'EMFILE'],
  [/^No space left on device/, 'ENOSPC'],
  [/^(Dis[ck] q|Q)uota exceeded/, 'EDQUOT'],
  [/^Read-only file system/, 'EROFS'],
];

/** Returns an error's system code, or the empty string. */
export function systemCode(error: unknown): string {
  if (!isError(error)) return '';
  const { code } = error as SystemError;
  if (code !== '') return typeof code === 'string' ? code : '';
  const text = /Unknown error: (.*)/.exec(error.message)?.[1] ?? '';
  return uncodedTexts.find(([pattern]) => pattern.test(text))?.[1] ?? '';
}

const diskCodes: Readonly<Record<string, ErrorCode>> = {
  ENOSPC: 'disk-full',
  EDQUOT: 'disk-full',
  EFBIG: 'file-too-large',
  ENOENT: 'file-not-found',
  ENOTDIR: 'file-not-found',
  EISDIR: 'file-not-found',
  EEXIST: 'file-exists',
  ENOTEMPTY: 'directory-not-empty',
  EACCES: 'permission-denied',
  EPERM: 'permission-denied',
  EROFS: 'permission-denied',
  EMFILE: 'too-many-files',
  ENFILE: 'too-many-files',
};

/**
 * The target of an operation: `path` as the caller names it, and `at`, its location for messages. A
 * disk's root has an empty `path`, so errors report `at` instead.
 */
export interface Place {
  readonly path: string;
  readonly at?: string;
}

/** Converts the error of a disk operation. `doing` is a phrase such as `reading`. */
export function diskError(
  error: unknown,
  fields: Place & { readonly doing: string; readonly inUse?: readonly string[] },
): QuorateError {
  if (error instanceof QuorateError) return error;
  const system = systemCode(error);
  const code = fields.inUse?.includes(system)
    ? 'file-in-use'
    : (diskCodes[system] ?? 'disk-failed');
  const { doing, path, at = path } = fields;
  const details = { path: path || at, system };
  return new QuorateError(code, `${doing} ${at}: ${system || error}`, { cause: error, details });
}

/**
 * Converts a sync error. It is never `disk-full`, since that code implies that no data was lost.
 */
export function syncError(error: unknown, { path, at = path }: Place): QuorateError {
  const system = systemCode(error);
  const details = { path: path || at, system };
  const text = `syncing ${at}: ${system || error}`;
  return new QuorateError('disk-sync-failed', text, { cause: error, details });
}

const socketCodes: Readonly<Record<string, ErrorCode>> = {
  EADDRINUSE: 'address-in-use',
  EADDRNOTAVAIL: 'address-unavailable',
  EACCES: 'permission-denied',
  EPERM: 'permission-denied',
  EMFILE: 'too-many-files',
  ENFILE: 'too-many-files',
  ENOTFOUND: 'name-not-resolved',
  EAI_AGAIN: 'name-not-resolved',
  EAI_NODATA: 'name-not-resolved',
  ECONNREFUSED: 'connection-refused',
  // A Unix socket file that does not exist.
  ENOENT: 'connection-refused',
  ECONNRESET: 'connection-reset',
  ECONNABORTED: 'connection-reset',
  EPIPE: 'connection-reset',
  ETIMEDOUT: 'connection-timeout',
  EHOSTUNREACH: 'host-unreachable',
  ENETUNREACH: 'host-unreachable',
  EHOSTDOWN: 'host-unreachable',
  ENETDOWN: 'host-unreachable',
  EMSGSIZE: 'packet-too-large',
};

/** Converts the error of a socket operation. `otherwise` is the code for unmapped errors. */
export function socketError(
  error: unknown,
  fields: { doing: string; otherwise: ErrorCode },
): QuorateError {
  if (error instanceof QuorateError) return error;
  const system = systemCode(error);
  const reason = isError(error) && error.message !== '' ? error.message : system;
  return new QuorateError(socketCodes[system] ?? fields.otherwise, `${fields.doing}: ${reason}`, {
    cause: error,
    details: { system },
  });
}
