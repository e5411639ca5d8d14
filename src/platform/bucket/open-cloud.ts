/** Opens a `gs://` or `azblob://` bucket, with the application's client or the environment's credentials. */
import { readOptions } from '../../base/known-options.ts';
import type { BucketOptions, OpenedBucket } from '../../ports/bucket.ts';
import { accessSourceOf, type Cloud } from '../../ports/cloud-client.ts';
import { applicationPackage } from '../application-package.ts';
import { AzureBucket } from './azure-bucket.ts';
import { GoogleBucket } from './google-bucket.ts';
import { firstText, invalidBucket, parseUrl } from './s3-settings.ts';

type Environment = Readonly<Record<string, string | undefined>>;

const clouds = {
  gs: { Bucket: GoogleBucket, ambient: googleClient, wanted: 'a Storage of @google-cloud/storage' },
  azblob: {
    Bucket: AzureBucket,
    ambient: azureClient,
    wanted: 'a BlobServiceClient or ContainerClient of @azure/storage-blob',
  },
};

/** Sends no request. @throws QuorateError `invalid-config` */
export function openCloud(cloud: Cloud, options: BucketOptions, env: Environment): OpenedBucket {
  options = readOptions(options, { url: 'text', client: 'object' });
  const { name, folders } = parseUrl(options.url.trim(), cloud);
  const { Bucket, ambient, wanted } = clouds[cloud];
  const access = accessSourceOf(cloud, options.client ?? ambient(env), {
    wallMs: () => Date.now(),
  });
  if (access === undefined) throw invalidBucket(`\`cluster.bucket.client\` must be ${wanted}`);
  const location = `${cloud}://${[name, ...folders].join('/')}`;
  const prefix = folders.map((folder) => `${folder}/`).join('');
  return {
    bucket: new Bucket({ name, prefix, location, access }),
    location,
    flags: ['--bucket', location],
  };
}

function googleClient(env: Environment): object {
  const emulator = firstText(env.STORAGE_EMULATOR_HOST);
  if (emulator === undefined) return new (sdk('@google-cloud/storage').Storage)();
  const endpoint = emulator.includes('://') ? emulator : `http://${emulator}`;
  return { borrowed: async () => ({ endpoint }) };
}

/** Reads the variables of Azure's command line. */
function azureClient(env: Environment): object {
  const connection = firstText(env.AZURE_STORAGE_CONNECTION_STRING);
  if (connection !== undefined) {
    const { BlobServiceClient } = sdk('@azure/storage-blob');
    try {
      return BlobServiceClient.fromConnectionString(connection);
    } catch {
      // The SDK's error may quote the key.
      throw invalidBucket(
        'AZURE_STORAGE_CONNECTION_STRING is not a connection string: copy it from the storage account',
      );
    }
  }
  const accountName = firstText(env.AZURE_STORAGE_ACCOUNT)?.toLowerCase() ?? '';
  if (!/^[a-z0-9]+$/.test(accountName))
    throw invalidBucket(
      'the bucket has no storage account: set AZURE_STORAGE_ACCOUNT to its name, set AZURE_STORAGE_CONNECTION_STRING, or pass a BlobServiceClient as `client`',
    );
  const url =
    firstText(env.AZURE_STORAGE_SERVICE_ENDPOINT) ?? `https://${accountName}.blob.core.windows.net`;
  const key = firstText(env.AZURE_STORAGE_KEY);
  if (key) return { url, credential: { accountName, accountKey: Buffer.from(key, 'base64') } };
  const signature = firstText(env.AZURE_STORAGE_SAS_TOKEN);
  if (signature) return { url: `${url}?${signature.replace(/^\?/, '')}`, credential: {} };
  return { url, credential: new (sdk('@azure/identity').DefaultAzureCredential)() };
}

function sdk(name: string) {
  const found = applicationPackage(name);
  if (found !== undefined) return found;
  throw invalidBucket(
    `the bucket's credentials come from ${name}, which is not installed: install it, or run the command in the application's directory`,
  );
}
