/** Lets an operator's command use a role or profile, through the AWS SDK that the application has. */
import type { Bucket, BucketOptions } from '../../ports/bucket.ts';
import { applicationPackage } from '../application-package.ts';
import { ambientRegion } from './s3-settings.ts';

type Spec = string | BucketOptions | Bucket<AbortSignal>;

/** Adds the SDK to an S3 bucket, unless that or the environment has credentials, or there is no SDK. */
export async function withApplicationSdk(
  spec: Spec,
  env: Readonly<Record<string, string | undefined>>,
  directory = process.cwd(),
): Promise<Spec> {
  const given: BucketOptions = typeof spec === 'string' ? { url: spec } : Object(spec);
  if (!/^\s*s3:/i.test(given.url) || given.credentials || given.client) return spec;
  if (env.AWS_ACCESS_KEY_ID?.trim() || env.AWS_SECRET_ACCESS_KEY?.trim()) return spec;
  const load = (name: string) => applicationPackage(name, directory);
  const s3 = load('@aws-sdk/client-s3');
  if (s3 !== undefined) {
    // The SDK has no default region, and the application may set its own in code.
    const region =
      given.region ?? (await new s3.S3Client({}).config.region().catch(() => ambientRegion(env)));
    return { ...given, client: new s3.S3Client({ region }) };
  }
  const provider =
    load('@aws-sdk/credential-providers')?.fromNodeProviderChain ??
    load('@aws-sdk/credential-provider-node')?.defaultProvider;
  return provider === undefined ? spec : { ...given, credentials: provider() };
}
