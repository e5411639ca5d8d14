/** TLS settings for client and peer connections. */

import { invalid } from '../../base/invalid.ts';
import { parseClientUrls } from '../../etcd/urls.ts';
import type { AllowedNames, TlsProtocol, TlsVersion } from '../../ports/streams.ts';
import type { FlagName } from './flag-table.ts';
import type { Flags } from './flag-texts.ts';

/** The TLS files of a listener, and its requirements for remote certificates. */
export interface TlsFiles {
  readonly certificatePath: string;
  readonly keyPath: string;
  /**
   * The CA file. If set, the remote side must present a certificate signed by it. Default: none.
   */
  readonly authorityPath?: string;
  readonly clientCertificateRequired: boolean;
  /** Uses the client certificate's common name as the user name. Default true. */
  readonly certificateNamesUser?: boolean;
  /** The certificate revocation list. Default: none. */
  readonly revocationListPath?: string;
  /** The names that a remote certificate may have. Default: any. */
  readonly allowed?: AllowedNames;
  /** Restricts TLS versions and cipher suites. Default: no additional restrictions. */
  readonly protocol?: TlsProtocol;
}

interface TlsFlags {
  readonly certificate: FlagName;
  readonly key: FlagName;
  readonly authority: FlagName;
  readonly required: FlagName;
  readonly revocation: FlagName;
  readonly commonNames?: FlagName;
  readonly hostNames: FlagName;
}

/** Reports a flag that has no effect without another flag, by throwing or by warning. */
export type OnIneffective = (problem: string) => void;

/** The TLS files for client connections. Throws `invalid-config`. */
export function clientTls(flags: Flags, ineffective: OnIneffective): TlsFiles | undefined {
  return tlsFiles(flags, ineffective, {
    certificate: 'cert-file',
    key: 'key-file',
    authority: 'trusted-ca-file',
    required: 'client-cert-auth',
    revocation: 'client-crl-file',
    hostNames: 'client-cert-allowed-hostname',
  });
}

/** The TLS files for peer connections. Throws `invalid-config`. */
export function peerTls(flags: Flags, ineffective: OnIneffective): TlsFiles | undefined {
  // A member uses one certificate for both incoming and outgoing connections.
  for (const side of ['cert', 'key'] as const) {
    const [own, dialing] = [`peer-${side}-file`, `peer-client-${side}-file`] as const;
    if (flags.text(dialing) !== '' && flags.text(dialing) !== flags.text(own)) {
      throw invalid(
        `--${dialing}: a separate peer client certificate is not supported; outgoing connections use --peer-cert-file`,
      );
    }
  }
  const files = tlsFiles(flags, ineffective, {
    certificate: 'peer-cert-file',
    key: 'peer-key-file',
    authority: 'peer-trusted-ca-file',
    required: 'peer-client-cert-auth',
    revocation: 'peer-crl-file',
    commonNames: 'peer-cert-allowed-cn',
    hostNames: 'peer-cert-allowed-hostname',
  });
  if (files === undefined || files.authorityPath !== undefined) return files;
  ineffective('peer-cert-file needs peer-trusted-ca-file: peers use mutual TLS');
  return undefined;
}

/**
 * Decides how to report incomplete TLS flags. With a TLS listener they suggest a check that would
 * not happen, so they are rejected, as they are with `strict-security`. Otherwise the server starts
 * anyway, like etcd.
 */
export function ineffectiveTls(
  flags: Flags,
  listeners: readonly FlagName[],
  warnings: string[],
): OnIneffective {
  const usesTls = listeners.some((name) =>
    parseClientUrls(flags.list(name), name).some(({ secure }) => secure),
  );
  return (problem) => {
    if (usesTls || flags.switch('strict-security')) throw invalid(problem);
    warnings.push(`${problem}; this TLS flag is ignored, because ${listeners[0]} has no https URL`);
  };
}

function tlsFiles(flags: Flags, ineffective: OnIneffective, names: TlsFlags): TlsFiles | undefined {
  const [certificatePath, keyPath, authorityPath, revocationListPath] = [
    flags.text(names.certificate),
    flags.text(names.key),
    flags.text(names.authority),
    flags.text(names.revocation),
  ];
  if (certificatePath === '' && keyPath === '') {
    checkDemands(flags, names, ineffective);
    return undefined;
  }
  if (certificatePath === '' || keyPath === '') {
    throw invalid(
      `KeyFile and CertFile must both be present[key: ${keyPath}, cert: ${certificatePath}]`,
    );
  }
  const isRequired = flags.switch(names.required);
  if (isRequired && authorityPath === '') {
    // Without a CA, any public CA would be trusted, and anyone can get such a certificate.
    ineffective(`${names.required} needs ${names.authority}`);
  }
  if (revocationListPath !== '' && authorityPath === '') {
    throw invalid(`${names.revocation} needs ${names.authority}`);
  }
  const allowed = allowedNames(flags, names);
  if (allowed !== undefined && authorityPath === '') {
    throw invalid(`${names.hostNames} and allowed CNs need ${names.authority}`);
  }
  return {
    certificatePath,
    keyPath,
    ...(authorityPath === '' ? {} : { authorityPath }),
    ...(revocationListPath === '' ? {} : { revocationListPath }),
    // As in etcd, setting a CA makes client certificates mandatory.
    clientCertificateRequired: authorityPath !== '',
    certificateNamesUser: isRequired,
    ...(allowed === undefined ? {} : { allowed }),
    protocol: tlsProtocol(flags),
  };
}

/**
 * Without our own certificate TLS is off, so requirements on the remote side would go unchecked.
 */
function checkDemands(flags: Flags, names: TlsFlags, ineffective: OnIneffective): void {
  const { certificate, key, required, ...demands } = names;
  const demanded = Object.values(demands).find((name) => flags.text(name) !== '');
  // With auto-TLS, peers always require each other's certificates.
  const isMet = required === 'peer-client-cert-auth' && flags.switch('peer-auto-tls');
  const unmet = flags.switch(required) && !isMet ? required : demanded;
  if (unmet !== undefined) ineffective(`${unmet} needs ${certificate} and ${key}`);
}

function allowedNames(flags: Flags, names: TlsFlags): AllowedNames | undefined {
  const commonNames = names.commonNames === undefined ? [] : flags.list(names.commonNames);
  const hostNames = flags.list(names.hostNames);
  if (commonNames.length > 0 && hostNames.length > 0) {
    throw invalid(`${names.commonNames} and ${names.hostNames} cannot be given together`);
  }
  return commonNames.length + hostNames.length === 0 ? undefined : { commonNames, hostNames };
}

/** The TLS versions and cipher suites, for both clients and peers. Throws `invalid-config`. */
export function tlsProtocol(flags: Flags): TlsProtocol {
  const versionMin = tlsVersion(flags, 'tls-min-version') ?? '1.2';
  const versionMax = tlsVersion(flags, 'tls-max-version');
  if (versionMax !== undefined && versionMax < versionMin) {
    throw invalid(`min version (TLS${versionMin}) is greater than max version (TLS${versionMax})`);
  }
  const cipherSuites = flags.list('cipher-suites');
  if (versionMin === '1.3' && cipherSuites.length > 0) {
    throw invalid('cipher suites cannot be configured when only TLS1.3 is enabled');
  }
  return { versionMin, ...(versionMax === undefined ? {} : { versionMax }), cipherSuites };
}

function tlsVersion(flags: Flags, name: FlagName): TlsVersion | undefined {
  const text = flags.text(name);
  if (text === '') return undefined;
  if (text === 'TLS1.2') return '1.2';
  if (text === 'TLS1.3') return '1.3';
  throw invalid(`${name}: unexpected TLS version "${text}" (must be one of: TLS1.2, TLS1.3)`);
}
