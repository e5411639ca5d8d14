/**
 * A self-signed certificate for streams whose ends prove who they are in another way. It only carries a
 * key, so nobody checks its name or dates. `node:crypto` cannot write one (RFC 5280, section 4.1).
 */
import { generateKeyPairSync, sign, X509Certificate } from 'node:crypto';
import type { SecureContext } from 'node:tls';
import { tls } from '../node-modules.ts';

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
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  const ecdsaWithSha256 = hex('300a06082a8648ce3d040302');
  const commonName = sequence(hex('0603550403'), der(0x0c, Buffer.from('quorate')));
  const name = sequence(der(0x31, commonName));
  const validity = sequence(
    der(0x17, Buffer.from('700101000000Z')),
    der(0x18, Buffer.from('99991231235959Z')),
  );
  const versionAndSerial = hex('a003020102020101');
  const spki = publicKey.export({ type: 'spki', format: 'der' });
  const signed = sequence(versionAndSerial, ecdsaWithSha256, name, validity, name, spki);
  const signature = der(0x03, hex('00'), sign('sha256', signed, privateKey));
  const certificate = new X509Certificate(sequence(signed, ecdsaWithSha256, signature));
  const cert = certificate.toString();
  const key = privateKey.export({ type: 'pkcs8', format: 'pem' });
  // Naming an authority saves loading the system's.
  const secureContext = tls.createSecureContext({ cert, key, ca: cert, minVersion: 'TLSv1.3' });
  return { secureContext, fingerprint: certificate.fingerprint256 };
}

function der(tag: number, ...parts: Buffer[]): Buffer {
  const content = Buffer.concat(parts);
  const { length } = content;
  const size =
    length < 128 ? [length] : length < 256 ? [0x81, length] : [0x82, length >> 8, length];
  return Buffer.concat([Uint8Array.of(tag, ...size), content]);
}

function sequence(...parts: Buffer[]): Buffer {
  return der(0x30, ...parts);
}

function hex(text: string): Buffer {
  return Buffer.from(text, 'hex');
}
