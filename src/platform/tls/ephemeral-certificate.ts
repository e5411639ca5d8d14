/**
 * A self-signed certificate for streams whose ends prove who they are in another way. It only carries a
 * key, so nobody checks its name or dates.
 */
import { X509Certificate } from 'node:crypto';
import type { SecureContext } from 'node:tls';
import { tls } from '../node-modules.ts';
import { makeCertificate } from './certificate.ts';

interface Ephemeral {
  readonly secureContext: SecureContext;
  readonly fingerprint: string;
}

let own: Ephemeral | undefined;

/** The same for all streams of this thread. */
export function ephemeralCertificate(): Ephemeral {
  own ??= generate();
  return own;
}

function generate(): Ephemeral {
  const untilMs = Date.UTC(9999, 11, 31, 23, 59, 59);
  const { certificate: cert, key } = makeCertificate({ name: 'quorate', fromMs: 0, untilMs });
  // Naming an authority saves loading the system's.
  const secureContext = tls.createSecureContext({ cert, key, ca: cert, minVersion: 'TLSv1.3' });
  return { secureContext, fingerprint: new X509Certificate(cert).fingerprint256 };
}
