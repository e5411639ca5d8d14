/** `quorate init --app`: checks the flags that describe an application, and picks its file. */

import { invalid } from '../base/invalid.ts';
import { printable } from '../base/printable.ts';
import { appComposeFile, appDockerfile, appKubernetesFile } from './init-app-files.ts';

/** The flags that only `--app` takes. */
export const appFlagKinds = {
  replicas: 'number',
  bucket: 'text',
  port: 'number',
  script: 'text',
} as const;

/**
 * The parsed flags of `quorate init --app`. The caller has already validated `name` and `image`.
 */
export interface AppFlags {
  readonly name?: string | undefined;
  readonly image?: string | undefined;
  readonly replicas?: number | undefined;
  readonly bucket?: string | undefined;
  readonly port?: number | undefined;
  readonly script?: string | undefined;
}

const replicasMax = 1_000;

/** @throws QuorateError `invalid-config` */
export function appFile(kind: string, flags: AppFlags): string {
  const { name = 'app', image, replicas = 3, bucket, port = 3000, script = 'server.js' } = flags;
  checkRange('replicas', replicas, replicasMax);
  checkRange('port', port, 65_535);
  // The URL is left out of the message, because it may contain credentials.
  if (bucket !== undefined && !/^(s3|gs|azblob):\/\/[\w.-]+(\/[\w./-]*)?$/.test(bucket))
    throw invalid(
      '--bucket must be s3://BUCKET/PREFIX, in letters, digits and the characters ._-/. It may also start with gs:// or azblob://',
    );
  if (!/^[\w./][\w./@-]*$/.test(script))
    throw invalid(`invalid --script "${printable(script)}": use a path such as dist/server.js`);
  const app = { name, image, replicas, bucket, port, script };
  if (kind === 'compose') return appComposeFile(app);
  if (kind === 'dockerfile') return appDockerfile(app);
  if (kind !== 'kubernetes') throw invalid('--app works with compose, kubernetes and dockerfile');
  if (bucket === undefined)
    throw invalid(
      'a Deployment has no persistent volumes, so it needs --bucket s3://BUCKET/PREFIX',
    );
  if (!/^[a-z]/.test(name))
    throw invalid(`invalid name "${name}": the name of a Service must start with a letter`);
  return appKubernetesFile(app);
}

function checkRange(flag: string, value: number, max: number): void {
  if (!Number.isInteger(value) || value < 1 || value > max)
    throw invalid(`--${flag} must be an integer from 1 to ${max}, not ${value}`);
}
