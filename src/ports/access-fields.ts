/** The fields of `tls` and `user`. A wrong one, such as Node's `ca` for `authorities`, would weaken a check. */
import { type NamesOf, type Reader, unlessFalsy } from '../base/known-options.ts';
import type { Credentials, TlsProtocol } from './streams.ts';

export const tlsProtocolNames: NamesOf<TlsProtocol> = {
  versionMin: ['1.2', '1.3'],
  versionMax: ['1.2', '1.3'],
  cipherSuites: 'list',
};

/** PEM may also be the bytes of its file. The TLS library checks it. */
const pem: Reader = (_, value) => value;

export const credentialNames: NamesOf<Credentials> = {
  certificate: pem,
  key: pem,
  authorities: pem,
  revocationLists: pem,
  allowed: { commonNames: 'list', hostNames: 'list' },
  protocol: tlsProtocolNames,
};

/** The TLS files of a server. */
export const tlsFileNames = {
  certificatePath: 'text',
  keyPath: 'text',
  authorityPath: 'text',
  revocationListPath: 'text',
  clientCertificateRequired: 'boolean',
  certificateNamesUser: 'boolean',
  allowed: credentialNames.allowed,
  protocol: tlsProtocolNames,
} as const;

export const userNames = { name: 'text', password: 'text' } as const;

const fileNames = { certFile: 'text', keyFile: 'text', caFile: 'text', crlFile: 'text' };

/** The `tls` option of a member or its client. */
export const readLinkTls = unlessFalsy({
  credentials: { ...credentialNames, ...fileNames },
  dialedName: ['host', 'member'],
});
