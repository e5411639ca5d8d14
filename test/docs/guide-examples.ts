/** Turns the manual's examples into programs that run on loopback. */
import { fileURLToPath } from 'node:url';
import { transformWithOxc } from 'vite';
import { freePort } from '../processes/ports.ts';
import { examplesOf } from '../tidy/examples.ts';
import { readProject } from '../tidy/project.ts';

export const root = fileURLToPath(new URL('../..', import.meta.url));

const project = readProject(root, []);
const guides = [...project.files].filter(([path]) => /^(README\.md|docs\/)/.test(path));

export const guideExamples = examplesOf({ ...project, files: new Map(guides) });

/** The store's and the state machines' opening examples. They need no setup, print something and exit. */
export const firstExamples = ['docs/guides/getting-started.md', 'docs/guides/raft-groups.md'].map(
  (page) =>
    guideExamples.find(
      ({ place, code }) => place.startsWith(page) && !code.includes('runService'),
    )!,
);

/** The README's service, which readme.ci.test.ts runs as several replicas. */
export const readmeExample = guideExamples.find(({ place }) => place.startsWith('README.md'))!;

/**
 * Strips the types, replaces each `host:port` and listening port with a free one on loopback, and an S3
 * bucket with a directory.
 */
export async function runnable(example: string): Promise<string> {
  const address = /\b[\w.-]+:\d{4}(?=')/g;
  const ports = new Map<string, number>();
  for (const each of new Set(example.match(address))) ports.set(each, await freePort());
  const local = example
    .replace(
      /cluster: \{ bucket: 's3:[^']*'/g,
      "listen: '127.0.0.1:0', cluster: { bucket: './bucket'",
    )
    .replace(address, (each) => `127.0.0.1:${ports.get(each)}`)
    .replace(/\bport: 8080\b/g, "host: '127.0.0.1', port: 0")
    .replace(/\.listen\(\d+[^)]*\)/g, ".listen(0, '127.0.0.1')");
  return (await transformWithOxc(local, 'example.ts')).code;
}

/** Arguments that make Node run a script as `INSTANCE=name node` would. */
export function asInstance(name: string, script: string): string[] {
  return ['--import', `data:text/javascript,process.env.INSTANCE='${name}'`, script];
}
