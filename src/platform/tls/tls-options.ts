/** Shared TLS configuration: versions, credentials, disabled resumption and error messages. */
import { constants } from 'node:crypto';
import type { PeerCertificate, SecureContextOptions } from 'node:tls';
import { QuorateError } from '../../base/errors.ts';
import { isError } from '../../base/type-checks.ts';
import type { AllowedNames, Credentials, ListenerTls, TlsProtocol } from '../../ports/streams.ts';
import { tls } from '../node-modules.ts';
import { systemCode } from '../system-errors.ts';
import { brokenPart, isCertificate, listsIn } from './broken-credentials.ts';
import { opensslSuites } from './cipher-suites.ts';
import { withAnchors } from './trust-anchors.ts';

/**
 * Converts credentials to Node's options. Session resumption is disabled because it skips the
 * certificate and revocation checks, so a revoked client could reconnect with its ticket. Throws if
 * a CA entry contains no certificate, which OpenSSL would treat as an empty list.
 */
export function contextOptions(credentials: Credentials): SecureContextOptions {
  const { certificate, key, authorities, revocationLists, protocol = {} } = credentials;
  checkEnforceable(credentials);
  if (authorities?.every(isCertificate) === false) {
    throw new Error('the trusted CA list contains no readable certificate');
  }
  // OpenSSL checks revocations only along a chain that ends at a root.
  const ca = revocationLists?.length
    ? authorities?.slice()
    : authorities && withAnchors(authorities);
  return {
    ...protocolOptions(protocol),
    secureOptions: constants.SSL_OP_NO_TICKET,
    ...(certificate === undefined ? {} : { cert: certificate }),
    ...(key === undefined ? {} : { key }),
    ...(ca === undefined ? {} : { ca }),
    ...(revocationLists === undefined ? {} : { crl: revocationLists.flatMap(listsIn) }),
  };
}

/**
 * Like `contextOptions`, for a listener. Throws if the certificate or key is missing, or if client
 * certificates are required without a CA: Node would then trust every public CA.
 */
export function listenerOptions(
  credentials: Credentials,
  clientCertificate: ListenerTls['clientCertificate'],
): SecureContextOptions {
  const { certificate = '', key = '', authorities = [] } = credentials;
  if (certificate === '' || key === '')
    throw new Error('a TLS listener needs a certificate and its key');
  if (clientCertificate === 'required' && authorities.length === 0) {
    throw new Error('client certificates are required, but no trusted CA is configured');
  }
  return contextOptions(credentials);
}

/**
 * Throws for TLS restrictions that Deno silently ignores, which would admit the peers they exclude.
 */
export function checkEnforceable({ revocationLists = [], protocol }: Credentials): void {
  if (process.versions.deno === undefined) return;
  const ignored = [
    ...(revocationLists.length > 0 ? ['certificate revocation lists'] : []),
    ...(protocol?.cipherSuites?.length ? ['a list of cipher suites'] : []),
  ];
  if (ignored.length === 0) return;
  throw new QuorateError(
    'tls-failed',
    `Deno cannot enforce ${ignored.join(' or ')}; run on Node or Bun, or remove the option`,
  );
}

function protocolOptions({
  versionMin,
  versionMax,
  cipherSuites = [],
}: TlsProtocol): SecureContextOptions {
  return {
    minVersion: `TLSv${versionMin ?? '1.2'}`,
    ...(versionMax === undefined ? {} : { maxVersion: `TLSv${versionMax}` as const }),
    ...(cipherSuites.length === 0 ? {} : { ciphers: opensslSuites(cipherSuites) }),
  };
}

/** Returns why a peer's certificate is not on the allowlist, or undefined if it is. */
export function disallowed(
  { commonNames = [], hostNames = [] }: AllowedNames,
  certificate: PeerCertificate,
): string | undefined {
  const commonName = String(certificate.subject?.CN ?? '');
  if (commonNames.length > 0 && !commonNames.includes(commonName)) {
    return `client certificate authentication failed: CN "${commonName}" is not allowed`;
  }
  if (hostNames.length === 0) return undefined;
  const fits = hostNames.some((name) => tls.checkServerIdentity(name, certificate) === undefined);
  return fits
    ? undefined
    : 'client certificate authentication failed: none of its names is allowed';
}

/**
 * Converts a TLS error, keeping OpenSSL's message.
 * @param credentials pass them if they could not be loaded
 */
export function tlsError(error: unknown, doing: string, credentials?: Credentials): QuorateError {
  const part = credentials && brokenPart(credentials);
  const reason = isError(error) ? error.message : String(error);
  return new QuorateError('tls-failed', `${doing}: ${reason}`, {
    cause: error,
    details: { system: systemCode(error), ...(part === undefined ? {} : { part }) },
  });
}
