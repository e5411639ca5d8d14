/**
 * The files that `quorate init --app` writes, for an application that opens its store with the
 * `cluster` option.
 */
import { cloudOf } from '../ports/cloud-client.ts';
import { disruptionBudget, installSteps, nodeImage, spreadConstraint } from './init-fragments.ts';

/** Describes the application to deploy. */
export interface App {
  readonly name: string;
  readonly replicas: number;
  readonly image: string | undefined;
  /** A URL. Without it, Compose uses a shared volume. */
  readonly bucket: string | undefined;
  /** The application's HTTP port. */
  readonly port: number;
  /** The application's main file, relative to the image's working directory. */
  readonly script: string;
}

const dataDir = '/tmp/quorate';
const bucketDir = '/bucket';
/** A join needs twice the quota plus a margin. The pod's limit also covers its logs and `/tmp`. */
const gibibytes = { quota: 1, disk: 3, pod: 4 };
const graceSeconds = 60;
const graceComment =
  'runService() exits within 30 s. Raise this with drainMs or cluster.leaveTimeoutMs.';
const commandComment = 'Runs node directly, because npm or a shell may not pass SIGTERM on.';

/** Sample application code that the Compose and Kubernetes files expect, formatted as a comment. */
function codeComment(script: string, placement: 'detected' | 'downward-api'): string {
  const isPlaced = placement === 'downward-api';
  const code = `import { env } from 'node:process';
import { runService } from 'quorate/service';

// Answers /livez and /readyz, shuts down on SIGTERM, and exits if the store stops.
await runService({
  port: env.PORT,
  store: {
    dataDir: env.STORE_DATA_DIR,
    secret: env.STORE_SECRET,${isPlaced ? '\n    advertise: env.POD_IP,' : ''}
    // A replica that joins needs over twice the data${isPlaced ? ', and the pod is evicted at its limit' : ''}: raise these together.
    quotaBytes: ${gibibytes.quota} * 2 ** 30,
    diskBytesMax: ${gibibytes.disk} * 2 ** 30,
    cluster: {
      bucket: env.STORE_BUCKET,
      recover: 'auto',${isPlaced ? '\n      host: env.NODE_NAME,\n      zone: env.ZONE,' : ''}
    },
  },
}, async ({ store, server, signal, onClose }) => {
  // Start your workers here, and return a request listener, such as an Express application.
  return (request, response) => response.end('your application');
});`;
  const lines = code.split('\n').map((line) => `#   ${line}`.trimEnd());
  return `# With recover: 'auto', the store returns by itself after losing most replicas' data. That may lose the last second of
# writes not wrapped in store.flush(), and a bucket outage of over about 20 s pauses the store.
# A replica stays ready while it is cut off or the store is full, although its store calls fail: alert on health().ok.
# ${script}, an ES module, needs these lines:\n#\n${lines.join('\n')}`;
}

/** A Compose file. Its only volume, if any, is the shared directory that serves as the bucket. */
export function appComposeFile({ name, replicas, image, bucket, port, script }: App): string {
  const storage =
    bucket === undefined
      ? `      STORE_BUCKET: ${bucketDir}
    # The image's user must be able to write to ${bucketDir}.
    volumes: ["bucket:${bucketDir}"]

volumes:
  # Holds the backup. docker compose down --volumes deletes the store.
  bucket: {}`
      : `      STORE_BUCKET: "${bucket}"
${composeCredentials(bucket)}`;
  return `# Identical replicas of your application on one machine. For an image, see quorate init dockerfile --app.
# Once: echo "STORE_SECRET=$(openssl rand -hex 32)" >> .env
# Then: docker compose up --build --wait
# Each replica gets a free port on this machine; docker compose ps lists them.
#
${codeComment(script, 'detected')}
services:
  "${name}":
    ${image === undefined ? 'build: .' : `image: "${image}"`}
    # ${commandComment}
    command: ["node", "${script}"]
    init: true
    restart: unless-stopped
    deploy:
      replicas: ${replicas}
    # ${graceComment}
    stop_grace_period: ${graceSeconds}s
    ports: ["127.0.0.1::${port}"]
    healthcheck:
      test: ["CMD", "node", "-e", "fetch('http://127.0.0.1:${port}/readyz').then((response) => process.exit(response.ok ? 0 : 1), () => process.exit(1))"]
      interval: 5s
      timeout: 5s
      start_period: 5m
    environment:
      PORT: "${port}"
      STORE_DATA_DIR: ${dataDir}
      STORE_SECRET: ${required('STORE_SECRET')}
${storage}`;
}

/** Compose stops with this message if the variable is missing or empty. */
function required(variable: string): string {
  return `"\${${variable}:?set it in .env or the environment}"`;
}

/** A Deployment with its Service and disruption budget. `bucket` must be set. */
export function appKubernetesFile(app: App): string {
  const { name, script } = app;
  const { advice, asked } = credentialsOf(app.bucket);
  const literals = asked.map((key) => ` --from-literal=${key}=…`).join('');
  return `# Identical replicas of your application, for Kubernetes 1.30 or newer. For an image, see quorate init dockerfile --app.
# Create the Secret first. ${advice}
# kubectl create secret generic ${name}-store --from-literal=STORE_SECRET="$(openssl rand -hex 32)"${literals && ` \\\n#    ${literals}`}
# The replicas connect to each other by pod IP, on ports that they choose. A NetworkPolicy must allow that.
#
${codeComment(script, 'downward-api')}
apiVersion: v1
kind: Service
metadata:
  name: "${name}"
  labels: { app: "${name}" }
spec:
  selector: { app: "${name}" }
  ports:
    - { name: http, port: 80, targetPort: http }
---
${disruptionBudget(name)}
---
${deployment(app)}`;
}

function deployment(app: App): string {
  const { name, replicas, image = name, port, script } = app;
  const spread = ['topology.kubernetes.io/zone', 'kubernetes.io/hostname'].map(
    (key) => `${spreadConstraint(name, { over: key })}
          matchLabelKeys: [pod-template-hash]`,
  );
  return `apiVersion: apps/v1
kind: Deployment
metadata:
  name: "${name}"
  labels: { app: "${name}" }
spec:
  replicas: ${replicas}
  strategy:
    type: RollingUpdate
    # An old replica stops only after a new one has caught up.
    rollingUpdate: { maxUnavailable: 0, maxSurge: 1 }
  selector:
    matchLabels: { app: "${name}" }
  template:
    metadata:
      labels: { app: "${name}" }
      annotations:
        # Otherwise the emptyDir keeps the cluster autoscaler from removing the node. A new replica copies the data.
        cluster-autoscaler.kubernetes.io/safe-to-evict: "true"
    spec:
      # ${graceComment}
      terminationGracePeriodSeconds: ${graceSeconds}
      enableServiceLinks: false
      securityContext: { runAsNonRoot: true, runAsUser: 1000, runAsGroup: 1000 }
      topologySpreadConstraints:
${spread.join('\n')}
      # Keeps the data through a restart of the container, as after a crash of the application.
      volumes: [{ name: store, emptyDir: {} }]
      containers:
        - name: app
          image: "${image}"
          # Without this, an untagged or :latest image is pulled even if the node has it.
          imagePullPolicy: IfNotPresent
          # ${commandComment}
          command: [node, "${script}"]
          # Without requests, the pod is the first to be starved or evicted. Add what your application needs.
          resources:
            requests: { cpu: 250m, memory: 512Mi, ephemeral-storage: ${gibibytes.pod}Gi }
            # Keep this 1Gi above diskBytesMax, for logs and other files.
            limits: { ephemeral-storage: ${gibibytes.pod}Gi }
          volumeMounts: [{ name: store, mountPath: ${dataDir} }]
          env:
${environment(app)}
          ports:
            - { name: http, containerPort: ${port} }
          # Point any liveness or startup probe at /livez: a restart only delays a replica that waits for a quorum or for the lease to end.
          readinessProbe:
            httpGet: { path: /readyz, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 5
          lifecycle:
            # Lets the Service stop sending requests before SIGTERM. It counts toward the grace period.
            # It must be longer if a cloud load balancer sends straight to pods, as with an ALB's IP targets or GKE's NEGs:
            # cover the time that it takes to drop one, often 30 to 60 s, and add as much to terminationGracePeriodSeconds.
            preStop: { sleep: { seconds: 5 } }`;
}

function environment({ name, port, bucket }: App): string {
  const secret = (key: string, more = ''): string => `            - name: ${key}
              valueFrom: { secretKeyRef: { name: ${name}-store, key: ${key}${more} } }`;
  const { needed, optional } = credentialsOf(bucket);
  const field = (variable: string, path: string): string => `            - name: ${variable}
              valueFrom: { fieldRef: { fieldPath: "${path}" } }`;
  return `            - { name: PORT, value: "${port}" }
            - { name: STORE_DATA_DIR, value: ${dataDir} }
            - { name: STORE_BUCKET, value: "${bucket}" }
${[...['STORE_SECRET', ...needed].map((key) => secret(key)), ...optional.map((key) => secret(key, ', optional: true'))].join('\n')}
${field('POD_IP', 'status.podIP')}
${field('NODE_NAME', 'spec.nodeName')}
            # Empty unless Kubernetes copies the node's zone label to pods. Voters are then spread over nodes only.
${field('ZONE', "metadata.labels['topology.kubernetes.io/zone']")}`;
}

/** A Dockerfile for the application's image. */
export function appDockerfile({ image = nodeImage, script }: App): string {
  return `# Save beside package.json and package-lock.json, and list node_modules and .env in .dockerignore.
# All files are copied first, because local dependencies and install scripts may need them.
# If such a script needs dev dependencies, remove --omit=dev.
${installSteps(image, { files: '.' })}
# A new Compose volume takes its owner from this directory.
RUN mkdir ${bucketDir} && chown 1000:1000 ${bucketDir}
USER 1000:1000
# ${commandComment}
CMD ["node", "${script}"]`;
}

/** The variables of a bucket's credentials. The instructions show those in `asked`. */
function credentialsOf(
  bucket: string | undefined,
): Record<'needed' | 'optional' | 'asked', string[]> & { advice: string } {
  const cloud = cloudOf(bucket);
  if (cloud === 'gs') {
    const advice =
      'The application needs @google-cloud/storage, and a service account that may use the bucket. For a key, mount its file, and put the path in GOOGLE_APPLICATION_CREDENTIALS.';
    return { needed: [], optional: ['GOOGLE_APPLICATION_CREDENTIALS'], asked: [], advice };
  }
  if (cloud === 'azblob') {
    const asked = ['AZURE_STORAGE_ACCOUNT', 'AZURE_STORAGE_KEY'];
    const advice = 'With a managed identity and @azure/identity, leave out the key.';
    return { needed: [], optional: [...asked, 'AZURE_STORAGE_CONNECTION_STRING'], asked, advice };
  }
  const needed = ['AWS_ACCESS_KEY_ID', 'AWS_SECRET_ACCESS_KEY'];
  const advice = 'For a store other than AWS, add AWS_ENDPOINT_URL to it.';
  return {
    needed,
    optional: ['AWS_REGION', 'AWS_ENDPOINT_URL'],
    asked: [...needed, 'AWS_REGION'],
    advice,
  };
}

function composeCredentials(bucket: string): string {
  const { advice, optional } = credentialsOf(bucket);
  if (cloudOf(bucket))
    return [`      # ${advice}`, ...optional.map((key) => `      ${key}:`)].join('\n');
  return `      AWS_ACCESS_KEY_ID: ${required('AWS_ACCESS_KEY_ID')}
      AWS_SECRET_ACCESS_KEY: ${required('AWS_SECRET_ACCESS_KEY')}
      # Passed on if they are set. The endpoint is for stores other than AWS.
      AWS_SESSION_TOKEN:
      AWS_REGION:
      AWS_ENDPOINT_URL:`;
}
