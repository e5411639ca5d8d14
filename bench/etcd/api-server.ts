/** Runs Kubernetes' API server on loopback, with a single administrator. */
import type { ChildProcess } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { mkdtempSync, readFileSync, writeFileSync } from 'node:fs';
import https from 'node:https';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { freePorts } from './cluster.ts';
import { startClient } from './load.ts';

export const apiServerProgram = 'kube-apiserver';

const host = '127.0.0.1';
const startMsMax = 120_000;

export class ApiServer {
  readonly #port: number;
  readonly #directory: string;
  readonly #token = randomUUID();
  readonly #child: ChildProcess;
  #agent: https.Agent | undefined;

  private constructor(directory: string, { port, storePort }: { port: number; storePort: number }) {
    this.#port = port;
    this.#directory = directory;
    const [key, tokens] = [join(directory, 'accounts.key'), join(directory, 'tokens.csv')];
    const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
    writeFileSync(key, privateKey.export({ type: 'sec1', format: 'pem' }));
    writeFileSync(tokens, `${this.#token},bench,1,system:masters\n`);
    const flags = [
      ...[`--etcd-servers=http://${host}:${storePort}`, `--cert-dir=${directory}`],
      ...[`--bind-address=${host}`, `--advertise-address=${host}`, `--secure-port=${port}`],
      ...[`--service-account-key-file=${key}`, `--service-account-signing-key-file=${key}`],
      ...[`--service-account-issuer=https://${host}`, `--token-auth-file=${tokens}`],
      ...['--authorization-mode=RBAC', '--endpoint-reconciler-type=none'],
    ];
    this.#child = startClient([apiServerProgram, ...flags], 'ignore');
  }

  static async start(storePort: number, folder: string): Promise<ApiServer> {
    const [port = 0] = await freePorts(1);
    return new ApiServer(mkdtempSync(join(folder, 'api-server-')), { port, storePort });
  }

  async ready(): Promise<void> {
    const deadlineMs = performance.now() + startMsMax;
    while (performance.now() < deadlineMs && this.#child.exitCode === null) {
      if ((await this.ask('/readyz').catch(() => undefined)) === 200) return;
      // The certificate file may have been incomplete, so read it again on the next attempt.
      this.#agent = undefined;
      await pause(100);
    }
    throw new Error(`${apiServerProgram} does not become ready`);
  }

  /** GETs `path`, or POSTs `object` to it. Returns the HTTP status. */
  ask(path: string, object?: object): Promise<number | undefined> {
    return new Promise((resolve, reject) => {
      this.#agent ??= new https.Agent({
        keepAlive: true,
        ca: readFileSync(join(this.#directory, 'apiserver.crt')),
      });
      const method = object === undefined ? 'GET' : 'POST';
      const headers = {
        authorization: `Bearer ${this.#token}`,
        'content-type': 'application/json',
      };
      https
        .request(
          { host, port: this.#port, path, method, headers, agent: this.#agent },
          (response) => {
            response
              .resume()
              .on('end', () => resolve(response.statusCode))
              .on('error', reject);
          },
        )
        .on('error', reject)
        .end(JSON.stringify(object));
    });
  }

  kill(): void {
    this.#agent?.destroy();
    this.#child.kill('SIGKILL');
  }
}
