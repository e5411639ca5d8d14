/** Loads certificates from files, and reloads them when the files change. */
import type { Cancel } from '../../ports/callbacks.ts';
import type { Logger } from '../../ports/logger.ts';
import { settled } from '../../ports/settled.ts';
import type { Credentials } from '../../ports/streams.ts';
import type { TextFiles } from '../../ports/text-files.ts';

export interface CredentialPaths extends Pick<Credentials, 'allowed' | 'protocol'> {
  readonly certificatePath: string;
  readonly keyPath: string;
  readonly authorityPath?: string | undefined;
  readonly revocationListPath?: string | undefined;
}

/** Dependencies for loading certificates. */
export interface TlsReader {
  readonly textFiles: TextFiles;
  readonly logger: Logger;
}

/** Loads credentials from files. Throws the errors of {@link TextFiles.read}. */
export async function readCredentials(
  { textFiles }: Pick<TlsReader, 'textFiles'>,
  files: CredentialPaths,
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

/**
 * Converts a revocation list to PEM. CAs also publish raw DER, which is the format etcd requires.
 */
function pemOfList(bytes: Uint8Array): string {
  const text = new TextDecoder().decode(bytes);
  if (text.includes('-----BEGIN')) return text;
  const lines = bytes.toBase64().match(/.{1,64}/g) ?? [];
  return ['-----BEGIN X509 CRL-----', ...lines, '-----END X509 CRL-----', ''].join('\n');
}

/**
 * Reloads changed credentials and passes them to `use`. If the files are partly written or do not
 * match, it logs a warning and keeps the current credentials.
 */
export function watchCredentials(
  reader: TlsReader,
  files: CredentialPaths,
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
