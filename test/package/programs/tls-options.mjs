/**
 * Checks every TLS security option on the runtime that runs this program. Prints a JSON object that maps
 * each option to `enforced`, `unsupported` (rejected before any connection) or what went wrong.
 *
 * Arguments: a built checkout, the directory of the test certificates, and a Node binary. The
 * other end of each connection runs on that Node, so that it does what it is configured to do.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

const [home = '', certificates = '', node = ''] = process.argv.slice(2);
const module = pathToFileURL(join(home, 'dist/src/platform/net/node-streams.js'));
const streams = new (await import(module.href)).NodeStreams();
const httpModule = pathToFileURL(join(home, 'dist/src/platform/http/node-http.js'));
const http = new (await import(httpModule.href)).NodeHttp();
const host = '127.0.0.1';

/** @param {string} name */
const pem = (name) => readFileSync(join(certificates, `${name}.pem`), 'utf8');
const authorities = [pem('authority')];
/** @param {string} name */
const credentialsOf = (name) => ({ certificate: pem(name), key: pem(`${name}-key`), authorities });
/** @param {string} name */
const peerOf = (name) => ({ cert: pem(name), key: pem(`${name}-key`), ca: authorities });

/** Runs `code` on Node with `options` in scope. @param {string} code @param {object} options */
async function startPeer(code, options) {
  const program = `const options = ${JSON.stringify(options)}; ${code}`;
  const child = spawn(node, ['-e', program], { stdio: ['ignore', 'pipe', 'inherit'] });
  const [output] = await once(child.stdout, 'data');
  return { child, output: String(output).trim() };
}

/** @param {Error} error */
const outcomeOf = (error) => (/cannot enforce/.test(error.message) ? 'unsupported' : 'rejected');

/** @typedef {{ own?: object, peer?: object, reload?: object }} Setup */

/** A listener of ours and a client on Node. @param {Setup} setup */
async function accept({ own, peer, reload }) {
  const credentials = { ...credentialsOf('server'), ...own };
  const options = {
    address: { host, port: 0 },
    tls: { credentials, clientCertificate: 'required' },
  };
  const events = {
    /** @param {{ write(parts: Uint8Array[]): void }} stream */
    accepted: (stream) => stream.write([Uint8Array.of(1)]),
  };
  const listener = await new Promise((resolve) => streams.listen(options, events, resolve));
  if (listener instanceof Error) return outcomeOf(listener);
  if (reload !== undefined) listener.reload({ ...credentials, ...reload });
  const { output } = await startPeer(
    `const end = (outcome) => () => { console.log(outcome); process.exit(); };
     tls.connect(options).on('data', end('connected')).on('error', end('rejected')).on('end', end('rejected'));`,
    { ...listener.address, ...peerOf('client'), ...peer },
  );
  await new Promise((resolve) => listener.close(resolve));
  return output;
}

/** A client of ours and a listener on Node. @param {Setup} setup */
async function connect({ own, peer }, open = streams.connect.bind(streams)) {
  const { child, output } = await startPeer(
    `const server = http2.createSecureServer({ ...options, allowHTTP1: true });
     server.listen(0, '${host}', () => console.log(String(server.address().port)));`,
    { ...peerOf('server'), ...peer },
  );
  const tls = { credentials: { ...credentialsOf('client'), ...own } };
  const options = { address: { host, port: Number(output) }, tls, timeoutMs: 60_000 };
  const stream = await new Promise((resolve) => open(options, resolve));
  child.kill();
  return stream instanceof Error ? outcomeOf(stream) : 'connected';
}

/** The same through the gRPC client's transport. @param {Setup} setup */
function connectHttp2(setup) {
  return connect(setup, (/** @type {object} */ options, /** @type {unknown} */ done) =>
    http.connect(options, () => {}, done),
  );
}

const revocationLists = [pem('revoked-list')];
const cipherSuites = ['ECDSA', 'RSA'].map((key) => `TLS_ECDHE_${key}_WITH_AES_256_GCM_SHA384`);
const otherCiphers = 'ECDHE-ECDSA-AES128-GCM-SHA256:ECDHE-RSA-AES128-GCM-SHA256';

/** Connections that must be rejected, whichever side is ours. @type {Record<string, Setup>} */
const both = {
  authority: { peer: peerOf('foreign') },
  expiry: { peer: peerOf('expired') },
  revocation: { own: { revocationLists }, peer: peerOf('revoked') },
  commonName: { own: { allowed: { commonNames: ['other'] } } },
  versionMin: { own: { protocol: { versionMin: '1.3' } }, peer: { maxVersion: 'TLSv1.2' } },
  versionMax: { own: { protocol: { versionMax: '1.2' } }, peer: { minVersion: 'TLSv1.3' } },
  cipherSuites: {
    own: { protocol: { cipherSuites } },
    peer: { maxVersion: 'TLSv1.2', ciphers: otherCiphers },
  },
};
const accepting = {
  ...both,
  certificate: { peer: { cert: undefined, key: undefined } },
  hostName: { own: { allowed: { hostNames: ['other.example'] } } },
  reloadedAuthority: { reload: { authorities: [pem('foreign')] } },
  reloadedRevocation: {
    own: { revocationLists: [pem('revoked-none')] },
    reload: { revocationLists },
    peer: peerOf('revoked'),
  },
};
const connecting = { ...both, hostName: { peer: peerOf('elsewhere') } };

/** @type {Record<string, string>} */
const report = {};
for (const attempt of [accept, connect, connectHttp2]) {
  const control = await attempt({});
  if (control !== 'connected') throw new Error(`${attempt.name}: a valid peer was ${control}`);
  for (const [name, setup] of Object.entries(attempt === accept ? accepting : connecting)) {
    const outcome = await attempt(setup);
    report[`${attempt.name} ${name}`] = outcome === 'rejected' ? 'enforced' : outcome;
  }
}
console.log(JSON.stringify(report));
process.exit();
