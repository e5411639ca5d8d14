/** The files that `quorate init` writes. They pass settings in etcd's environment variables. */
import { isLoopback } from '../etcd/urls.ts';
import { disruptionBudget, installSteps, nodeImage, spreadConstraint } from './init-fragments.ts';
import type { Installation } from './installation.ts';

/** Describes the deployment to generate. */
export interface Deployed extends Installation {
  readonly name: string | undefined;
  readonly members: number;
  readonly image: string | undefined;
  /** The cluster's members, for a systemd unit. Undefined for a single member. */
  readonly urls: readonly { readonly name: string; readonly url: string }[] | undefined;
}

const clientPort = 2379;
const peerPort = 2380;
/** Probes cannot present a certificate, so they get a plain listener on loopback. */
const probeUrl = 'http://127.0.0.1:2381';

/** Comment lines with the commands that create an authority, and certificates for members and clients. */
function certificateSteps(name: string, hosts: readonly string[]): string {
  const names = [...new Set([...hosts, 'localhost', '127.0.0.1'])].map((host) =>
    /^[\d.]+$|^\[/.test(host) ? `IP:${host.replace(/[[\]]/g, '')}` : `DNS:${host}`,
  );
  const create = (file: string): string =>
    `#   openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -noenc -days 3650 -subj /CN=${name}-${file} -keyout tls/${file}.key -out tls/${file}.crt`;
  const signed = '-CA tls/ca.crt -CAkey tls/ca.key -addext basicConstraints=CA:FALSE';
  return `# Members and clients need certificates. Create them once, with OpenSSL 3, and keep tls/ out of version control:
#   mkdir -m 700 tls
${create('ca')}
${create('member')} ${signed} -addext subjectAltName=${names.join()}
${create('client')} ${signed}`;
}

const clientTls =
  "tls: { certificate: read('tls/client.crt'), key: read('tls/client.key'), authorities: [read('tls/ca.crt')] }";
const readDefinition = "#   const read = (file) => fs.readFileSync(file, 'utf8');";

/** Mutual TLS on both ports. A client's certificate does not let it act as a member. */
function tlsSettings(name: string, folder: string): [string, string][] {
  const settings = ['ETCD_', 'ETCD_PEER_'].flatMap((prefix): [string, string][] => [
    [`${prefix}CERT_FILE`, `${folder}/member.crt`],
    [`${prefix}KEY_FILE`, `${folder}/member.key`],
    [`${prefix}TRUSTED_CA_FILE`, `${folder}/ca.crt`],
    [`${prefix}CLIENT_CERT_AUTH`, 'true'],
  ]);
  return [...settings, ['ETCD_PEER_CERT_ALLOWED_CN', `${name}-member`]];
}

function probeCommand(path: string): string {
  return `"node", "-e", "fetch('${probeUrl}${path}').then((answer) => process.exit(answer.ok ? 0 : 1), () => process.exit(1))"`;
}

/** A Docker Compose file that runs the package installed next to it. */
export function composeFile({ name = 'quorate', members, image = nodeImage }: Deployed): string {
  const names = Array.from({ length: members }, (_, at) => `${name}-${at + 1}`);
  const cluster = names.map((each) => `${each}=https://${each}:${peerPort}`).join();
  const services = names.map(
    (each, at) => `  "${each}":
    <<: *member
    environment:
      <<: *settings
      ETCD_NAME: "${each}"
      ETCD_INITIAL_ADVERTISE_PEER_URLS: https://${each}:${peerPort}
      ETCD_ADVERTISE_CLIENT_URLS: https://${each}:${clientPort}
    ports: ["127.0.0.1:${clientPort + at * 10_000}:${clientPort}"]
    volumes: [".:/app:ro", "${each}:/data"]`,
  );
  return `# ${members} members on one machine. Quorate must be installed beside this file, on Linux: npm install.
${certificateSteps(name, names)}
# Then: docker compose up --detach
# Clients connect from this machine as below, and from a container to https://${names[0]}:${clientPort}
${readDefinition}
#   connectStore({ endpoints: 'https://localhost:${clientPort}', ${clientTls} })
x-member: &member
  image: ${image}
  working_dir: /app
  command: ["node", "node_modules/quorate/dist/cli/main.js", "serve"]
  init: true
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck:
    test: ["CMD", ${probeCommand('/readyz')}]
    interval: 10s
    timeout: 5s
    start_period: 60s

x-settings: &settings
  ETCD_DATA_DIR: /data/member
  ETCD_INITIAL_CLUSTER: ${cluster}
  ETCD_INITIAL_CLUSTER_TOKEN: "${name}"
  ETCD_LISTEN_PEER_URLS: "https://[::]:${peerPort}"
  ETCD_LISTEN_CLIENT_URLS: "https://[::]:${clientPort}"
  ETCD_LISTEN_METRICS_URLS: ${probeUrl}
${tlsSettings(name, '/app/tls')
  .map(([key, value]) => `  ${key}: "${value}"`)
  .join('\n')}

services:
${services.join('\n')}

volumes:
${names.map((each) => `  "${each}": {}`).join('\n')}`;
}

/** A StatefulSet and its related resources. */
export function kubernetesFile({ name = 'quorate', members, image = 'quorate' }: Deployed): string {
  const pods = Array.from({ length: members }, (_, at) => `${name}-${at}.${name}`);
  const hosts = [...pods, `${name}-client`];
  return `# ${members} members. Build the image with quorate init dockerfile, then load it into the nodes or push it.
${certificateSteps(name, hosts)}
#   kubectl create secret generic ${name}-tls --from-file=tls/ca.crt --from-file=tls/member.crt --from-file=tls/member.key
# Give clients their own Secret, with ca.crt, client.crt and client.key:
${readDefinition}
#   connectStore({ endpoints: 'https://${name}-client:${clientPort}', ${clientTls} })
apiVersion: v1
kind: Service
metadata:
  name: "${name}"
  labels: { app: "${name}" }
spec:
  clusterIP: None
  # Members find each other before they are ready.
  publishNotReadyAddresses: true
  selector: { app: "${name}" }
  ports:
    - { name: client, port: ${clientPort} }
    - { name: peer, port: ${peerPort} }
---
apiVersion: v1
kind: Service
metadata:
  name: ${name}-client
  labels: { app: "${name}" }
spec:
  selector: { app: "${name}" }
  ports:
    - { name: client, port: ${clientPort} }
---
${disruptionBudget(name)}
---
${statefulSet({ name, members, image })}`;
}

function statefulSet(deployed: { name: string; members: number; image: string }): string {
  const { name, members, image } = deployed;
  const names = Array.from({ length: members }, (_, at) => `${name}-${at}`);
  const cluster = names.map((each) => `${each}=https://${each}.${name}:${peerPort}`).join();
  return `apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "${name}"
spec:
  serviceName: "${name}"
  replicas: ${members}
  # Pods must start in parallel, because each waits for a quorum.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app: "${name}" }
  template:
    metadata:
      labels: { app: "${name}" }
    spec:
      terminationGracePeriodSeconds: 30
      # Service environment variables would be mistaken for settings.
      enableServiceLinks: false
      securityContext: { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000, fsGroup: 1000 }
      topologySpreadConstraints:
${spreadConstraint(name, { over: 'kubernetes.io/hostname' })}
      containers:
        - name: quorate
          image: ${image}
          # Without this, an untagged or :latest image is pulled even if the node has it.
          imagePullPolicy: IfNotPresent
          command: [quorate, serve]
          env:
            - name: ETCD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            - { name: ETCD_DATA_DIR, value: /data/member }
            - { name: ETCD_INITIAL_CLUSTER, value: "${cluster}" }
            - { name: ETCD_INITIAL_CLUSTER_TOKEN, value: "${name}" }
            - { name: ETCD_LISTEN_PEER_URLS, value: "https://[::]:${peerPort}" }
            - { name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "https://$(ETCD_NAME).${name}:${peerPort}" }
            - { name: ETCD_LISTEN_CLIENT_URLS, value: "https://[::]:${clientPort}" }
            - { name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://$(ETCD_NAME).${name}:${clientPort}" }
            - { name: ETCD_LISTEN_METRICS_URLS, value: "${probeUrl}" }
${tlsSettings(name, '/tls')
  .map(([key, value]) => `            - { name: ${key}, value: "${value}" }`)
  .join('\n')}
          ports:
            - { name: client, containerPort: ${clientPort} }
            - { name: peer, containerPort: ${peerPort} }
          startupProbe:
            exec: { command: [${probeCommand('/livez')}] }
            periodSeconds: 2
            timeoutSeconds: 5
            failureThreshold: 150
          livenessProbe:
            exec: { command: [${probeCommand('/livez')}] }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: { command: [${probeCommand('/readyz')}] }
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: tls, mountPath: /tls, readOnly: true }
      volumes:
        - name: tls
          secret: { secretName: ${name}-tls }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: 8Gi } }`;
}

/** A Dockerfile for the image that the StatefulSet runs. */
export function dockerfile({ image = nodeImage }: Deployed): string {
  return `# Installs the Quorate version in package.json. Run npm install, then docker build -t quorate .
# If you install it from a tarball, keep that file beside package.json.
${installSteps(image, { files: 'package.json package-lock.json *.tgz' })}
USER 1000
CMD ["quorate", "serve"]`;
}

/** A systemd unit for one member, to run on this machine. */
export function systemdUnit({ name = 'default', urls, program, hiddenPaths }: Deployed): string {
  const given = urls ?? [{ name, url: `http://localhost:${peerPort}` }];
  const hosts = given.map(({ url }) => new URL(url).hostname);
  const isLocal = hosts.every((host) => isLoopback(host.replace(/[[\]]/g, '')));
  const hasTls = !isLocal || given.some(({ url }) => url.startsWith('https:'));
  const members = given.map((each) => ({
    ...each,
    url: hasTls ? each.url.replace(/^http:/, 'https:') : each.url,
  }));
  const own = members.find((each) => each.name === name)?.url ?? `http://localhost:${peerPort}`;
  const { protocol, hostname } = new URL(own);
  const client = `${protocol}//${hostname}:${clientPort}`;
  const settings = {
    ETCD_NAME: name,
    ETCD_DATA_DIR: `/var/lib/quorate/${name}`,
    ETCD_INITIAL_CLUSTER: members.map((each) => `${each.name}=${each.url}`).join(),
    ETCD_INITIAL_ADVERTISE_PEER_URLS: own,
    ETCD_LISTEN_PEER_URLS: listenUrl(own),
    ETCD_LISTEN_CLIENT_URLS: listenUrl(client),
    ETCD_ADVERTISE_CLIENT_URLS: client,
  };
  const lines = Object.entries(settings).map(
    ([key, value]) => `Environment=${systemdQuote(`${key}=${value}`)}`,
  );
  const files = ['ca.crt', 'member.crt', 'member.key'];
  // `%d` is the directory in which systemd hands the files to the dynamic user.
  const tls = [
    ...files.map((file) => `LoadCredential=${file}:/etc/quorate/${file}`),
    ...tlsSettings('quorate', '%d').map(([key, value]) => `Environment=${key}=${value}`),
  ];
  const steps = `${certificateSteps('quorate', hosts)}
# Copy ${files.join(', ')} to /etc/quorate on each machine. Clients use ca.crt, client.crt and client.key.
`;
  return `${hasTls ? steps : ''}# Save as /etc/systemd/system/quorate.service, then run: systemctl enable --now quorate
[Unit]
Description=Quorate
Wants=network-online.target
After=network-online.target

[Service]
Type=notify
${[...lines, ...(hasTls ? tls : [])].join('\n')}
ExecStart=${[...program, 'serve'].map(systemdQuote).join(' ').replaceAll('$', '$$$$')}
Restart=on-failure
RestartSec=5
KillMode=mixed
TimeoutStopSec=30
LimitNOFILE=65536
DynamicUser=yes
StateDirectory=quorate
${mounts(hiddenPaths)}
[Install]
WantedBy=multi-user.target`;
}

function mounts(paths: readonly string[]): string {
  if (paths.length === 0) return '';
  // A colon separates source and destination, unless it is quoted.
  const lines = paths.map(
    (path) => `BindReadOnlyPaths=${systemdQuote(path).replace(/^[^"].*:.*$/, '"$&"')}\n`,
  );
  return `# A dynamic user cannot enter home or temporary directories, so the installation is mounted for it.
# These files must be readable by all users.
ProtectHome=tmpfs
${lines.join('')}`;
}

/** Escapes an argument for systemd, where `%` is special everywhere and `$` in commands. */
function systemdQuote(text: string): string {
  const escaped = text.replaceAll('%', '%%');
  return /[\s"'\\]/.test(escaped) ? `"${escaped.replace(/["\\]/g, '\\$&')}"` : escaped;
}

/** Servers listen on IP addresses, not on host names, which may resolve to several. */
function listenUrl(url: string): string {
  const { protocol, hostname, port } = new URL(url);
  const isAddress = /^[\d.]+$|^\[|^localhost$/.test(hostname);
  return isAddress ? url : `${protocol}//[::]:${port}`;
}
