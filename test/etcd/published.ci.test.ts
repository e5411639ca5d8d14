/**
 * Published etcd configurations start this server unchanged, or are rejected with a reason. Only
 * directories, addresses and certificates are replaced, after parsing.
 */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { readSettings } from '../../src/server/settings/settings.ts';
import { openServer, type ServerSettings, type TlsFiles } from '../../src/server.ts';
import { freePorts } from '../processes/ports.ts';
import { newDirectory } from './etcd-process.ts';
import { type Published, published } from './published.ts';

const certificate = (name: string): string =>
  join(import.meta.dirname, `../ports/certificates/${name}.pem`);

function read({ args, env, files, isThere }: Published): Promise<ServerSettings> {
  const readFile = async (path: string): Promise<string> => files.get(path)!;
  return readSettings({ args, env, readFile, holdsMember: async () => isThere });
}

/** The same settings on free local ports. The other members are not started. */
async function movedHere(settings: ServerSettings, dataDir: string): Promise<ServerSettings> {
  const [peerPort] = await freePorts(1);
  type Place = ServerSettings['listenPeer'][number];
  const moved = ({ secure }: Place, port: number): Place => {
    const url = `${secure ? 'https' : 'http'}://127.0.0.1:${port}`;
    return { url, secure, address: { host: '127.0.0.1', port } };
  };
  const [peer] = settings.listenPeer.map((place) => moved(place, peerPort!));
  const files = (given: TlsFiles | undefined): TlsFiles | undefined =>
    given && {
      ...given,
      certificatePath: certificate('server'),
      keyPath: certificate('server-key'),
      authorityPath: certificate('authority'),
    };
  return {
    ...settings,
    dataDir,
    listenClient: settings.listenClient.map((place) => moved(place, 0)),
    listenMetrics: settings.listenMetrics.map((place) => moved(place, 0)),
    listenPeer: [peer!],
    advertisePeerUrls: [peer!.url],
    initialCluster: settings.initialCluster.map(({ name }) => {
      return { name, url: name === settings.name ? peer!.url : 'http://127.0.0.1:9' };
    }),
    clientTls: files(settings.clientTls),
    peerTls: files(settings.peerTls),
    clusterWaitMs: 100,
    logLevel: 'error',
  };
}

const samples = published();
test.each(samples.filter(({ refusal }) => refusal !== undefined))(
  'the published etcd configuration $name is rejected with: $refusal',
  async (sample) => {
    await expect(read(sample)).rejects.toThrow(sample.refusal);
  },
);

test.each(samples.filter(({ refusal }) => refusal === undefined))(
  'a server starts with the published etcd configuration $name',
  async (sample) => {
    const directory = newDirectory();
    const settings = await movedHere(await read(sample), join(directory, 'data'));
    const stopping = new AbortController();
    let opened: ReturnType<typeof openServer> | undefined;
    try {
      await new Promise<void>((resolve, reject) => {
        opened = openServer(settings, { signal: stopping.signal, listening: resolve });
        opened.catch(reject);
      });
    } finally {
      // If the other members are missing, the server is still opening.
      stopping.abort();
      await opened?.then((server) => server.close()).catch(() => {});
      rmSync(directory, { recursive: true, force: true });
    }
  },
);
