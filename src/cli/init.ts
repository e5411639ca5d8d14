/** `quorate init`: generates deployment files for a cluster of servers, or for an application. */

import { printable } from '../base/printable.ts';
import { backupFile, QuorateError } from '../index.ts';
import { readServerSettings } from '../server.ts';
import { parseFlags } from './flags.ts';
import { appFile, appFlagKinds } from './init-app.ts';
import {
  composeFile,
  type Deployed,
  dockerfile,
  kubernetesFile,
  systemdUnit,
} from './init-files.ts';
import { nodeImage } from './init-fragments.ts';
import { findInstallation, type Installation } from './installation.ts';

export const initUsage = `quorate init compose|kubernetes|systemd|dockerfile   generate deployment files for a cluster

  compose                a Compose file with all members on one host; save it next to package.json
  kubernetes             a StatefulSet with probes, its services and a disruption budget
  systemd                a unit file for one member on this machine
  dockerfile             a Dockerfile for the StatefulSet's image; save it next to package.json
  --name NAME            cluster name (quorate); for systemd, the member name (default)
  --members 3            number of members
  --image IMAGE          container image (compose: ${nodeImage}, kubernetes: quorate)
  --initial-cluster NAME=URL,…   for systemd: the peer URLs of all members
  --out FILE             write to a new file instead of stdout
  --json                 print JSON that contains the generated text

  --app                  deploy your application, which opens its store with the cluster option, instead of
                         servers: compose, kubernetes (a Deployment) or dockerfile. The name defaults to app.
  --bucket s3://BUCKET/PREFIX    with --app: required for kubernetes (compose: a shared volume); also gs:// and azblob://
  --replicas 3           with --app: number of replicas
  --port 3000            with --app: its HTTP port
  --script server.js     with --app: its main file

  Examples: quorate init kubernetes --app --name shop --image registry.example/shop:1 --bucket s3://my-bucket/shop
            quorate init compose --app --out compose.yaml
            quorate init compose --out compose.yaml
            quorate init kubernetes --image registry.example/quorate:1 --out quorate.yaml
            quorate init systemd --name a --initial-cluster a=https://10.0.0.1:2380,b=https://10.0.0.2:2380`;

const kinds = {
  name: 'text',
  members: 'number',
  image: 'text',
  'initial-cluster': 'text',
  app: 'switch',
  ...appFlagKinds,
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

/** Runs the command. Throws `invalid-config` for invalid flags. */
export async function initCommand(args: readonly string[]): Promise<number> {
  const { flags, positionals } = parseFlags(args, kinds);
  const [kind = '', ...rest] = positionals;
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
  // The name is used in host names, paths and configuration lines.
  if (name !== undefined && !/^[a-z0-9]([a-z0-9-]{0,40}[a-z0-9])?$/.test(name)) {
    const text = `invalid name "${printable(name)}": use lowercase letters, digits and hyphens`;
    throw new QuorateError('invalid-config', text);
  }
  if (image !== undefined && !/^[\w./:@-]+$/.test(image)) {
    throw new QuorateError('invalid-config', `invalid image name "${printable(image)}"`);
  }
  checkCombination(flags);
  const urls = cluster === undefined ? undefined : await urlsIn(cluster, name ?? 'default');
  const text = flags.app
    ? appFile(kind, flags)
    : writers[kind as keyof typeof writers]({ name, members, image, urls, ...installation() });
  if (kind === 'kubernetes' && /^\d/.test(name ?? ''))
    console.error(
      `Warning: the name of a Service must start with a letter, so "${name}" may not work.`,
    );
  if (flags.out !== undefined) await backupFile(flags.out).write(bytesOf(`${text}\n`));
  if (flags.json) console.log(JSON.stringify({ kind, file: flags.out ?? null, text }));
  else if (flags.out === undefined) console.log(text);
  return 0;
}

function installation(): Installation {
  return findInstallation({ node: process.execPath, script: process.argv[1]! });
}

function checkCombination(flags: Readonly<Record<string, unknown>>): void {
  const inapplicable = flags.app ? ['members', 'initial-cluster'] : Object.keys(appFlagKinds);
  const given = inapplicable.find((flag) => flags[flag] !== undefined);
  if (given === undefined) return;
  const text = flags.app ? 'is for servers; with --app, use --replicas' : 'needs --app';
  throw new QuorateError('invalid-config', `--${given} ${text}`);
}

/** Uses the server's own parser, which rejects settings that would not start. */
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
