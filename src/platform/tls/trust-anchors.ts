/**
 * Lets an intermediate CA end a chain, as in Go. OpenSSL otherwise insists on a self-signed root, and
 * Node's servers ignore `allowPartialTrustChain`. So such a CA is passed with explicit trust settings,
 * in OpenSSL's `TRUSTED CERTIFICATE` format.
 */
import { X509Certificate } from 'node:crypto';
import { isCertificate } from './broken-credentials.ts';

/** DER for "trusted for server and client authentication". */
const trustSettings = Buffer.from('3016301406082b0601050507030106082b06010505070302', 'hex');

/** Marks the CAs whose issuer is not listed. Other chains still run to their root, and its limits. */
export function withAnchors(authorities: readonly string[]): string[] {
  // Deno trusts every listed CA anyway, and cannot read the format.
  if (process.versions.deno !== undefined) return [...authorities];
  const listed = certificatesIn(authorities);
  const subjects = new Set(listed.map(({ subject }) => subject));
  const anchors = listed.filter(({ ca, issuer }) => ca && !subjects.has(issuer));
  // They go first, because OpenSSL keeps the first copy of a certificate.
  return [...anchors.map(trusted), ...authorities];
}

/** Plain JavaScript may pass buffers. */
export function certificatesIn(pem: string | readonly string[] = ''): X509Certificate[] {
  const blocks = String(pem).match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g);
  return (blocks ?? []).filter(isCertificate).map((block) => new X509Certificate(block));
}

function trusted({ raw }: X509Certificate): string {
  const lines = Buffer.concat([raw, trustSettings])
    .toString('base64')
    .match(/.{1,64}/g)!;
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${lines.join('\n')}\n-----END TRUSTED CERTIFICATE-----\n`;
}
