/** The files that `quorate init` writes. They pass settings in etcd's environment variables. */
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

/** A Docker Compose file that runs the package installed next to it. */
export function composeFile({ name = 'quorate', members, image = nodeImage }: Deployed): string {
  const names = Array.from({ length: members }, (_, at) => `${name}-${at + 1}`);
  const cluster = names.map((each) => `${each}=http://${each}:${peerPort}`).join();
  const services = names.map(
    (each, at) => `  "${each}":
    <<: *member
    environment:
      <<: *settings
      ETCD_NAME: "${each}"
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://${each}:${peerPort}
      ETCD_ADVERTISE_CLIENT_URLS: http://${each}:${clientPort}
    ports: ["127.0.0.1:${clientPort + at * 10_000}:${clientPort}"]
    volumes: [".:/app:ro", "${each}:/data"]`,
  );
  return `# ${members} members on one machine. Quorate must be installed beside this file, on Linux: npm install.
# Then: docker compose up --detach
# From this machine: connectStore({ endpoints: 'http://127.0.0.1:${clientPort}' })
# From a container: connectStore({ endpoints: 'http://${names[0]}:${clientPort}', allowInsecure: true })
x-member: &member
  image: ${image}
  working_dir: /app
  command: ["node", "node_modules/quorate/dist/cli/main.js", "serve"]
  init: true
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck:
    test: ["CMD", "node", "-e", "fetch('http://127.0.0.1:${clientPort}/readyz').then((answer) => process.exit(answer.ok ? 0 : 1), () => process.exit(1))"]
    interval: 10s
    timeout: 5s
    start_period: 60s

x-settings: &settings
  ETCD_DATA_DIR: /data/member
  ETCD_INITIAL_CLUSTER: ${cluster}
  ETCD_INITIAL_CLUSTER_TOKEN: "${name}"
  ETCD_LISTEN_PEER_URLS: "http://[::]:${peerPort}"
  ETCD_LISTEN_CLIENT_URLS: "http://[::]:${clientPort}"

services:
${services.join('\n')}

volumes:
${names.map((each) => `  "${each}": {}`).join('\n')}`;
}

/** A StatefulSet and its related resources. */
export function kubernetesFile({ name = 'quorate', members, image = 'quorate' }: Deployed): string {
  return `# ${members} members. Build the image with quorate init dockerfile, then load it into the nodes or push it.
# Clients use http://${name}-client:${clientPort}
#   connectStore({ endpoints: 'http://${name}-client:${clientPort}', allowInsecure: true })
# Every pod that reaches it can read and write all keys, until you set up TLS or users.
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
  const cluster = names.map((each) => `${each}=http://${each}.${name}:${peerPort}`).join();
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
            - { name: ETCD_LISTEN_PEER_URLS, value: "http://[::]:${peerPort}" }
            - { name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "http://$(ETCD_NAME).${name}:${peerPort}" }
            - { name: ETCD_LISTEN_CLIENT_URLS, value: "http://[::]:${clientPort}" }
            - { name: ETCD_ADVERTISE_CLIENT_URLS, value: "http://$(ETCD_NAME).${name}:${clientPort}" }
          ports:
            - { name: client, containerPort: ${clientPort} }
            - { name: peer, containerPort: ${peerPort} }
          startupProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 2
            failureThreshold: 150
          livenessProbe:
            httpGet: { path: /livez, port: client }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /readyz, port: client }
            periodSeconds: 5
            timeoutSeconds: 5
          volumeMounts:
            - { name: data, mountPath: /data }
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
  const own = urls?.find((each) => each.name === name)?.url ?? `http://localhost:${peerPort}`;
  const { protocol, hostname } = new URL(own);
  const settings = {
    ETCD_NAME: name,
    ETCD_DATA_DIR: `/var/lib/quorate/${name}`,
    ETCD_INITIAL_CLUSTER: (urls ?? [{ name, url: own }])
      .map((each) => `${each.name}=${each.url}`)
      .join(),
    ETCD_INITIAL_ADVERTISE_PEER_URLS: own,
    ETCD_LISTEN_PEER_URLS: listenUrl(own),
    ETCD_LISTEN_CLIENT_URLS: `http://localhost:${clientPort}`,
    ETCD_ADVERTISE_CLIENT_URLS: `http://localhost:${clientPort}`,
  };
  const clients =
    urls === undefined
      ? ''
      : `# For clients on other machines, add: ${protocol}//${hostname}:${clientPort}\n`;
  const lines = Object.entries(settings).map(
    ([key, value]) => `Environment=${systemdQuote(`${key}=${value}`)}`,
  );
  return `# Save as /etc/systemd/system/quorate.service, then run: systemctl enable --now quorate
[Unit]
Description=Quorate
Wants=network-online.target
After=network-online.target

[Service]
Type=notify
${clients}${lines.join('\n')}
ExecStart=${[...program, 'serve'].map(systemdQuote).join(' ').replaceAll('$', '$$$$')}
Restart=on-failure
RestartSec=5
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
