/**
 * The latest usable contents of the certificate files in a `tls` option. All members and connections with
 * that option share them, so one that opens while the files are half written gets the previous pair.
 */
import { QuorateError } from '../../base/errors.ts';
import { wrongValue } from '../../base/known-options.ts';
import type { Cancel } from '../../ports/callbacks.ts';
import type { Ports } from '../../ports/ports.ts';
import type { Certificates, Credentials } from '../../ports/streams.ts';
import { type CredentialPaths, readCredentials, watchCredentials } from './read-credentials.ts';

/** Credentials as PEM strings, or as files that are reloaded when they change. */
export interface LinkCredentials extends Credentials {
  /** The PEM file to use as `certificate`. It needs `keyFile`. Default: none. */
  readonly certFile?: string;
  /** The PEM file to use as `key`. Default: none. */
  readonly keyFile?: string;
  /** The PEM file to use as `authorities`. It needs `certFile`. Default: none. */
  readonly caFile?: string;
  /** The PEM or DER file to use as `revocationLists`. It needs `certFile`. Default: none. */
  readonly crlFile?: string;
}

export type TlsPorts = Pick<Ports, 'streams' | 'clock' | 'logger'>;
type Listener = (credentials: Credentials) => void;

/** The watcher reports a change only once, and reading may have failed then. */
const rereadEveryMs = 30_000;
const byOption = new WeakMap<LinkCredentials, CredentialFiles>();

/** Undefined if the credentials name no file. @throws QuorateError `invalid-config` */
export function credentialFiles(
  { streams }: Pick<Ports, 'streams'>,
  given: LinkCredentials | undefined,
): CredentialFiles | undefined {
  const { certFile, keyFile, caFile, crlFile } = given ?? {};
  if (!given || [certFile, keyFile, caFile, crlFile].every((path) => path === undefined))
    return undefined;
  const { certificates } = streams;
  if (certificates === undefined)
    throw new QuorateError('invalid-config', 'this platform cannot read certificate files');
  return byOption.getOrInsertComputed(given, () => new CredentialFiles(certificates, given));
}

export class CredentialFiles {
  /** Undefined until they are loaded. */
  current: Credentials | undefined;
  readonly #certificates: Certificates;
  readonly #given: LinkCredentials;
  readonly #paths: CredentialPaths;
  readonly #listeners = new Set<Listener>();
  #unwatch: Cancel = () => {};

  constructor(certificates: Certificates, given: LinkCredentials) {
    const { certFile, keyFile, caFile, crlFile } = given;
    this.#certificates = certificates;
    this.#given = given;
    this.#paths = {
      certificatePath: checkedPath('certFile', certFile),
      keyPath: checkedPath('keyFile', keyFile),
      authorityPath: caFile === undefined ? undefined : checkedPath('caFile', caFile),
      revocationListPath: crlFile === undefined ? undefined : checkedPath('crlFile', crlFile),
    };
  }

  /** @throws QuorateError `tls-failed`, or the error of reading a file */
  async load(): Promise<void> {
    this.#use(await readCredentials(this.#certificates, this.#paths));
  }

  /** The files are watched while there is a listener. Without one, the contents are dropped. */
  subscribe(ports: TlsPorts, listener: Listener): Cancel {
    if (this.#listeners.size === 0) this.#watch(ports);
    this.#listeners.add(listener);
    return () => {
      if (!this.#listeners.delete(listener) || this.#listeners.size > 0) return;
      this.#unwatch();
      this.current = undefined;
    };
  }

  #watch({ clock, logger }: TlsPorts): void {
    const { textFiles } = this.#certificates;
    const unwatch = watchCredentials({ textFiles, logger }, this.#paths, (read) => this.#use(read));
    const reread = (): void => {
      cancel = clock.after(rereadEveryMs, reread);
      this.load().catch((err: unknown) =>
        logger.debug({ err }, 'could not reread the TLS certificates'),
      );
    };
    let cancel = clock.after(rereadEveryMs, reread);
    this.#unwatch = () => {
      unwatch();
      cancel();
    };
  }

  #use(read: Credentials): void {
    const next = { ...this.#given, ...read };
    const textOf = (each?: Credentials) =>
      each && [each.certificate, each.key, each.authorities, each.revocationLists].join();
    if (this.#listeners.size === 0 || textOf(next) === textOf(this.current)) return;
    this.#check(next);
    this.current = next;
    for (const listener of this.#listeners) listener(next);
  }

  #check(credentials: Credentials): void {
    try {
      this.#certificates.check(credentials);
    } catch (cause) {
      if (!(cause instanceof QuorateError)) throw cause;
      const paths = Object.values(this.#paths).filter(Boolean).join(', ');
      const text = `the files ${paths} cannot be used together: ${cause.message}`;
      throw new QuorateError(cause.code, text, { cause, details: cause.details });
    }
  }
}

function checkedPath(name: string, path: unknown): string {
  if (typeof path === 'string' && path !== '') return path;
  throw wrongValue(`tls.credentials.${name}`, path, 'the path of a file');
}
