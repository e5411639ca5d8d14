/** The fragments that the generated files of servers and of applications have in common. */

/** The default of `--image`. */
export const nodeImage = 'node:26-slim';

/** A Kubernetes PodDisruptionBudget that lets one pod be evicted at a time. */
export function disruptionBudget(name: string): string {
  return `apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "${name}"
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: "${name}" }`;
}

/** An item of `topologySpreadConstraints` that spreads the pods evenly where it is possible. */
export function spreadConstraint(name: string, { over }: { readonly over: string }): string {
  return `        - maxSkew: 1
          topologyKey: ${over}
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: { app: "${name}" }`;
}

/** The start of a Dockerfile, which copies `files` and installs the dependencies. */
export function installSteps(image: string, { files }: { readonly files: string }): string {
  return `FROM ${image} AS install
# For a dependency with a git URL, npm needs git, which slim images lack, and npm 12 needs --allow-git.
RUN command -v git || apk add --no-cache git || \\
    (apt-get update && apt-get install -y --no-install-recommends git ca-certificates)
WORKDIR /app
COPY ${files} ./
RUN npm ci --omit=dev --allow-git=root

FROM ${image}
WORKDIR /app
COPY --from=install /app ./
# Lets an operator run the quorate commands that the log suggests.
ENV PATH=/app/node_modules/.bin:$PATH`;
}
