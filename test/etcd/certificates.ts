/** Writes new certificates and their keys into a directory. */
import { createPrivateKey } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { makeCertificate } from '../../src/platform/tls/certificate.ts';

export class CertificateFolder {
  readonly #directory: string;

  constructor(directory: string) {
    this.#directory = directory;
  }

  path(name: string): string {
    return join(this.#directory, `${name}.pem`);
  }

  read(name: string): string {
    return readFileSync(this.path(name), 'utf8');
  }

  /** Writes `NAME.pem` and `NAME-key.pem`, valid for a day. Without `by`, it is self-signed. */
  issue(name: string, { by = '', isAuthority = false } = {}): this {
    const { certificate, key } = makeCertificate({
      name,
      isAuthority,
      hosts: ['127.0.0.1', 'localhost'],
      fromMs: Date.now() - 60_000,
      untilMs: Date.now() + 86_400_000,
      ...(by && { issuer: { name: by, key: createPrivateKey(this.read(`${by}-key`)) } }),
    });
    writeFileSync(this.path(name), certificate);
    writeFileSync(this.path(`${name}-key`), key);
    return this;
  }

  /** The flags of a server that shows `server`, and names clients by their certificates. */
  serverFlags(authority: string): string[] {
    return [
      ...['--cert-file', this.path('server'), '--key-file', this.path('server-key')],
      ...['--trusted-ca-file', this.path(authority), '--client-cert-auth'],
    ];
  }

  /** The options of Node's TLS client. */
  client(name: string, authority: string): { ca: string; cert: string; key: string } {
    return { ca: this.read(authority), cert: this.read(name), key: this.read(`${name}-key`) };
  }
}
