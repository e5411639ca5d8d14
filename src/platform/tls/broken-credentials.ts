/** Finds which credential OpenSSL rejected, because its error message does not say. */
import { X509Certificate } from 'node:crypto';
import type { Credentials, CredentialsPart } from '../../ports/streams.ts';
import { tls } from '../node-modules.ts';

/** Returns undefined if every part is readable and the key matches the certificate. */
export function brokenPart(credentials: Credentials): CredentialsPart | undefined {
  const { certificate: cert, key, authorities, revocationLists } = credentials;
  if (cert !== undefined && isRefused({ cert })) return 'certificate';
  if (key !== undefined && isRefused({ key })) return 'key';
  if (cert !== undefined && key !== undefined && isRefused({ cert, key })) return 'pair';
  if (authorities?.some((authority) => !isCertificate(authority)) === true) return 'authorities';
  if (revocationLists?.flatMap(listsIn).some((crl) => isRefused({ crl })) === true)
    return 'revocationLists';
  return undefined;
}

/** Splits a PEM text, because Node before 26.10 reads only its first revocation list. */
export function listsIn(pem: string): string[] {
  // Plain JavaScript can pass a buffer, and OpenSSL reports a text without any list.
  return String(pem).match(/-----BEGIN X509 CRL-----.*?(?=-----BEGIN X509 CRL-----|$)/gs) ?? [pem];
}

/** Whether the text contains a certificate. OpenSSL accepts any text as a CA list. */
export function isCertificate(text: string): boolean {
  try {
    new X509Certificate(text);
    return true;
  } catch {
    return false;
  }
}

function isRefused(options: Parameters<typeof tls.createSecureContext>[0]): boolean {
  try {
    tls.createSecureContext(options);
    return false;
  } catch {
    return true;
  }
}
