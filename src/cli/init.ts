/** `quorate init`: generates deployment files for a cluster of servers. */

import { printable } from '../base/printable.ts';
import { backupFile, QuorateError } from '../index.ts';
import { readServerSettings } from '../server.ts';
import { parseFlags } from './flags.ts';
import {
  composeFile,
  type Deployed,
  dockerfile,
  kubernetesFile,
  systemdUnit,
} from './init-files.ts';
import { findInstallation } from './installation.ts';

export const initUsage = `quorate init compose|kubernetes|systemd|dockerfile   generate deployment files for a cluster

  compose                a Compose file with all members on one host; save it next to package.json
  kubernetes             a StatefulSet with probes, its services and a disruption budget
  systemd                a unit file for one member on this machine
  dockerfile             a Dockerfile for the StatefulSet's image; save it next to package.json
  --name NAME            cluster name (quorate); for systemd, the member name (default)
  --members 3            number of members
  --image IMAGE          container image (compose: node:22-slim, kubernetes: quorate)
  --initial-cluster NAME=URL,…   for systemd: the peer URLs of all members
  --out FILE             write to a new file instead of stdout
  --json                 print JSON that contains the generated text

  Examples: quorate init compose --out compose.yaml
            quorate init kubernetes --image registry.example/quorate:1 | kubectl apply -f -
            quorate init systemd --name a --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.2:2380`;

const kinds = {
  name: 'text',
  members: 'number',
  image: 'text',
  'initial-cluster': 'text',
  out: 'text',
  json: 'switch',
} as const;

const writers = {
  compose: composeFile,
  kubernetes: kubernetesFile,
  systemd: systemdUnit,
  dockerfile,
} as const;
const membersMax = 7;

/** Runs the command. Throws `invalid-config` for wrong flags. */
export async function initCommand(args: readonly string[]): Promise<number> {
  const { flags, words } = parseFlags(args, kinds);
  const [kind = '', ...rest] = words;
  if (!Object.hasOwn(writers, kind) || rest.length > 0) {
    console.error(`Specify compose, kubernetes, systemd or dockerfile.\n\n${initUsage}`);
    return 2;
  }
  const { name, members = 3, image, 'initial-cluster': cluster } = flags;
  if (!Number.isInteger(members) || members < 1 || members > membersMax) {
    throw new QuorateError(
      'invalid-config',
      `--members must be an integer from 1 to ${membersMax}`,
    );
  }
  // Names become parts of host names, of paths and of lines.
  if (name !== undefined && !/^[a-z0-9]([a-z0-9-]{0,40}[a-z0-9])?$/.test(name)) {
    const text = `invalid name "${printable(name)}": use lowercase letters, digits and hyphens`;
    throw new QuorateError('invalid-config', text);
  }
  if (image !== undefined && !/^[\w./:@-]+$/.test(image)) {
    throw new QuorateError('invalid-config', `invalid image name "${printable(image)}"`);
  }
  const urls = cluster === undefined ? undefined : await urlsIn(cluster, name ?? 'default');
  const installation = findInstallation({ node: process.execPath, script: process.argv[1]! });
  const deployed: Deployed = { name, members, image, urls, ...installation };
  const text = writers[kind as keyof typeof writers](deployed);
  if (flags.out !== undefined) await backupFile(flags.out).write(bytesOf(`${text}\n`));
  if (flags.json) console.log(JSON.stringify({ kind, file: flags.out ?? null, text }));
  else if (flags.out === undefined) console.log(text);
  return 0;
}

/** As the server will read them, which refuses what would not start. */
async function urlsIn(cluster: string, name: string): Promise<Deployed['urls']> {
  const flags = [`--name=${name}`, `--initial-cluster=${cluster}`];
  const own = cluster.split(',').find((each) => each.startsWith(`${name}=`));
  const url = own?.slice(name.length + 1);
  if (url !== undefined) flags.push(`--initial-advertise-peer-urls=${url}`);
  const { initialCluster } = await readServerSettings(flags);
  return initialCluster.map((each) => ({ name: each.name, url: each.url }));
}

async function* bytesOf(text: string): AsyncGenerator<Uint8Array> {
  yield new TextEncoder().encode(text);
}
