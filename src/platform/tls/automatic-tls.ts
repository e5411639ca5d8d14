/**
 * Generates certificates for automatic TLS. As in etcd, they are stored in `fixtures/client` and
 * `fixtures/peer` in the data directory. They are regenerated when they are about to expire or no
 * longer match.
 *
 * - The client-facing certificate is self-signed: clients pin it or skip verification.
 * - Peer certificates share a CA whose key is derived from the cluster token, so peers without the
 *   token are rejected.
 */
import { X509Certificate } from 'node:crypto';
import fs from 'node:fs/promises';
import path from 'node:path';
import { diskError } from '../system-errors.ts';
import { keyFromSecret, makeCertificate } from './certificate.ts';

/** The options for generating certificates. */
export interface AutomaticTls {
  readonly dataDir: string;
  /** Names and addresses under which the server is reached. */
  readonly hosts: readonly string[];
  readonly validityYears: number;
}

/** The paths of a certificate and its key. */
export interface AutomaticFiles {
  readonly certificatePath: string;
  readonly keyPath: string;
}

const dayMs = 86_400_000;
/** Certificates are backdated, because other clocks may be behind. */
const earlierMs = dayMs;
/** Certificates that expire sooner than this are regenerated. */
const leftMsMin = 30 * dayMs;
const loopback = ['localhost', '127.0.0.1', '::1'];
const authorityName = 'quorate members';

/**
 * Provides the client-facing certificate.
 * @throws QuorateError a disk error
 */
export function clientCertificate(wanted: AutomaticTls): Promise<AutomaticFiles> {
  return certified(wanted, 'client', (fields) => ({
    'cert.pem': makeCertificate({ ...fields, isAuthority: true }),
  }));
}

/**
 * Provides the peer certificate.
 * @param token a secret known only to the cluster's members
 * @throws QuorateError a disk error
 */
export async function peerCertificate(
  wanted: AutomaticTls,
  token: string,
): Promise<AutomaticFiles & { readonly authorityPath: string }> {
  const files = await certified(wanted, 'peer', (fields) => {
    const key = keyFromSecret(token, authorityName);
    const top = makeCertificate({
      ...fields,
      hosts: [],
      name: authorityName,
      key,
      isAuthority: true,
    });
    const issuer = { name: authorityName, key };
    return { 'authority.pem': top, 'cert.pem': makeCertificate({ ...fields, issuer }) };
  });
  const authorityPath = path.join(path.dirname(files.certificatePath), 'authority.pem');
  return { ...files, authorityPath };
}

type Fields = Parameters<typeof makeCertificate>[0];
type Made = ReturnType<typeof makeCertificate>;

async function certified(
  { dataDir, hosts: given, validityYears }: AutomaticTls,
  side: 'client' | 'peer',
  make: (fields: Fields) => Readonly<Record<string, Made>>,
): Promise<AutomaticFiles> {
  const directory = path.join(dataDir, 'fixtures', side);
  const [certificatePath, keyPath] = ['cert.pem', 'key.pem'].map((name) =>
    path.join(directory, name),
  ) as [string, string];
  const hosts = [...new Set([...loopback, ...given])];
  try {
    // Peer certificates are always regenerated, because the token and its CA may have changed.
    if (side === 'client' && (await serves(certificatePath, hosts))) {
      return { certificatePath, keyPath };
    }
    await fs.mkdir(directory, { recursive: true, mode: 0o700 });
    const nowMs = Date.now();
    const untilMs = nowMs + validityYears * 365 * dayMs;
    const made = make({ name: 'quorate', hosts, fromMs: nowMs - earlierMs, untilMs });
    for (const [name, { certificate, key }] of Object.entries(made)) {
      await fs.writeFile(path.join(directory, name), certificate, { mode: 0o600 });
      if (name === 'cert.pem') await fs.writeFile(keyPath, key, { mode: 0o600 });
    }
    return { certificatePath, keyPath };
  } catch (error) {
    throw diskError(error, { doing: 'creating certificates in', path: directory });
  }
}

async function serves(file: string, hosts: readonly string[]): Promise<boolean> {
  try {
    const read = new X509Certificate(await fs.readFile(file));
    const isLong = Date.parse(read.validTo) - Date.now() > leftMsMin;
    return (
      isLong && hosts.every((host) => (read.checkHost(host) ?? read.checkIP(host)) !== undefined)
    );
  } catch {
    return false;
  }
}
