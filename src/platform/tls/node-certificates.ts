/** Implements the Certificates port on Node. */
import { createPrivateKey, type X509Certificate } from 'node:crypto';
import type { Certificates } from '../../ports/streams.ts';
import { NodeTextFiles } from '../files/node-text-files.ts';
import { tls } from '../node-modules.ts';
import { contextOptions, tlsError } from './tls-options.ts';
import { certificatesIn } from './trust-anchors.ts';

export const nodeCertificates: Certificates = {
  textFiles: new NodeTextFiles(),

  check(credentials) {
    try {
      const { certificate, key, authorities = [] } = credentials;
      // OpenSSL takes an empty text, as in a file that is being written, for no certificate or key.
      if (!certificate || !key) throw new Error('a file is empty');
      tls.createSecureContext(contextOptions(credentials));
      // It also trusts the first part of a list, and compares a key only with a certificate of its type.
      if ([certificate, ...authorities].some(isCutOff)) throw new Error('a file is incomplete');
      if (isOtherKey(key, certificate)) throw new Error('the key does not match the certificate');
    } catch (error) {
      throw tlsError(error, 'loading the certificate', credentials);
    }
  },

  validity({ certificate, authorities }) {
    const chain = certificatesIn(certificate);
    const subject = chain.at(-1)?.issuer;
    // A list of CAs may also have the predecessor of a renewed one.
    const issuer = certificatesIn(authorities)
      .filter((each) => each.subject === subject)
      .sort(byEnd)
      .slice(-1);
    const [first] = [...chain, ...issuer].sort(byEnd);
    return first && { fromMs: Date.parse(first.validFrom), untilMs: Date.parse(first.validTo) };
  },
};

function isCutOff(pem: string): boolean {
  const count = (line: RegExp) => String(pem).match(line)?.length ?? 0;
  return count(/^-----BEGIN /gm) > count(/^-----END [^-]+-----/gm);
}

function isOtherKey(key: string, certificate: string): boolean {
  // Deno cannot read a key from a file that also has a certificate.
  const [block = key] =
    /-----BEGIN [A-Z ]*PRIVATE KEY-----[^-]+-----END [^-]+-----/.exec(key) ?? [];
  return certificatesIn(certificate)[0]?.checkPrivateKey(createPrivateKey(block)) === false;
}

function byEnd(a: X509Certificate, b: X509Certificate): number {
  return Date.parse(a.validTo) - Date.parse(b.validTo);
}
