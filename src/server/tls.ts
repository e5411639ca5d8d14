/** Loads a server's certificates, and reloads them when the files change. */
import { base64Of } from '../base/base64.ts';
import { QuorateError } from '../base/errors.ts';
import type { Cancel } from '../ports/callbacks.ts';
import type { Logger } from '../ports/logger.ts';
import { settled } from '../ports/settled.ts';
import type { Credentials, CredentialsPart } from '../ports/streams.ts';
import type { TextFiles } from '../ports/text-files.ts';
import type { TlsFiles } from './settings/settings.ts';

/** Dependencies for loading certificates. */
export interface TlsReader {
  readonly textFiles: TextFiles;
  readonly logger: Logger;
}

/** Loads credentials from files. Throws the errors of {@link TextFiles.read}. */
export async function readCredentials(
  { textFiles }: Pick<TlsReader, 'textFiles'>,
  files: TlsFiles,
): Promise<Credentials> {
  const read = (path: string): Promise<string> => settled((answer) => textFiles.read(path, answer));
  const [certificate, key, authority, revocationList] = await Promise.all([
    read(files.certificatePath),
    read(files.keyPath),
    files.authorityPath === undefined ? undefined : read(files.authorityPath),
    files.revocationListPath === undefined
      ? undefined
      : settled<Uint8Array>((answer) => textFiles.readBytes(files.revocationListPath!, answer)),
  ]);
  return {
    certificate,
    key,
    ...(authority === undefined ? {} : { authorities: [authority] }),
    ...(revocationList === undefined ? {} : { revocationLists: [pemOfList(revocationList)] }),
    ...(files.allowed === undefined ? {} : { allowed: files.allowed }),
    ...(files.protocol === undefined ? {} : { protocol: files.protocol }),
  };
}

/** The client and peer flag names for each kind of file. */
const flagNames = {
  client: {
    certificate: 'cert-file',
    key: 'key-file',
    authorities: 'trusted-ca-file',
    revocationLists: 'client-crl-file',
  },
  peer: {
    certificate: 'peer-cert-file',
    key: 'peer-key-file',
    authorities: 'peer-trusted-ca-file',
    revocationLists: 'peer-crl-file',
  },
} as const;

/** Adds the file and flag to an error about unusable credentials. Other errors are unchanged. */
export function namingFile(
  error: unknown,
  files: TlsFiles | undefined,
  side: keyof typeof flagNames,
): unknown {
  if (!(error instanceof QuorateError) || files === undefined) return error;
  const part = error.details.part as CredentialsPart | undefined;
  if (part === undefined) return error;
  const paths = {
    certificate: files.certificatePath,
    key: files.keyPath,
    authorities: files.authorityPath,
    revocationLists: files.revocationListPath,
  };
  const named = (each: keyof typeof paths): string => `${paths[each]} (--${flagNames[side][each]})`;
  const text =
    part === 'pair'
      ? `the key in ${named('key')} does not match the certificate in ${named('certificate')}`
      : `${named(part)} cannot be used`;
  const { code, message, details } = error;
  return new QuorateError(code, `${text}: ${message}`, { details, cause: error });
}

/**
 * Converts a revocation list to PEM. CAs also publish raw DER, which is the format etcd requires.
 */
function pemOfList(bytes: Uint8Array): string {
  const text = new TextDecoder().decode(bytes);
  if (text.includes('-----BEGIN')) return text;
  const lines = base64Of(bytes).match(/.{1,64}/g) ?? [];
  return ['-----BEGIN X509 CRL-----', ...lines, '-----END X509 CRL-----', ''].join('\n');
}

/**
 * Reloads changed credentials and passes them to `use`. If the files are partly written or do not
 * match, it logs a warning and keeps the current credentials.
 */
export function watchCredentials(
  reader: TlsReader,
  files: TlsFiles,
  use: (credentials: Credentials) => void,
): Cancel {
  const { certificatePath, keyPath, authorityPath, revocationListPath } = files;
  const paths = [certificatePath, keyPath, authorityPath, revocationListPath];
  const given = paths.filter((path) => path !== undefined);
  return reader.textFiles.watch(given, () => {
    readCredentials(reader, files).then(
      (credentials) => {
        try {
          use(credentials);
          reader.logger.info({ paths: given }, 'reloaded the TLS certificates');
        } catch (err) {
          reader.logger.warn({ err, paths: given }, 'the new TLS certificates are invalid');
        }
      },
      (err) => reader.logger.warn({ err, paths: given }, 'could not read the new TLS certificates'),
    );
  });
}
