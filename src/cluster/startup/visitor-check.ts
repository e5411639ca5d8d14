/** Checks a process that uses another one's member, because it may have to take that over. */
import { QuorateError } from '../../base/errors.ts';
import { checkKeys } from '../backup/backup-keys.ts';
import { type ClusterMemberOptions, clusterSettings } from '../options.ts';
import { RecordRepository } from '../record/record.ts';
import type { History } from '../replica/history.ts';
import { type ClusterPorts, openClusterBucket } from '../replica/open-replica.ts';
import { isTransient } from './start-errors.ts';

/** @throws QuorateError `invalid-config`, `wrong-cluster`, `wrong-secret` */
export async function checkVisitor(
  ports: ClusterPorts,
  options: ClusterMemberOptions,
  served: History | undefined,
): Promise<void> {
  const { keys } = clusterSettings(options, '');
  const access = await openClusterBucket(ports, options);
  if (access === undefined) return;
  try {
    const record = await new RecordRepository(access).read(options.signal);
    if (served?.storeId !== undefined && served.storeId !== record?.storeId) {
      const text = `\`cluster.bucket\` is ${access.opened.location}, but the process that runs the member in ${options.dataDir} uses another bucket: correct it`;
      throw new QuorateError('wrong-cluster', text, { details: { setting: 'cluster.bucket' } });
    }
    if (record !== undefined) await checkKeys(access, record, { keys, stop: options.signal });
  } catch (err) {
    if (!isTransient(err)) throw err;
    const text = 'starting without having checked the bucket and the encryption keys';
    (options.logger ?? ports.logger).warn({ err }, text);
  }
}
