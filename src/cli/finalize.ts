/** `quorate finalize`: the last step of upgrading a cluster that `quorate/store` uses. */
import { QuorateError } from '../store.ts';
import { asOperator, operatorUsage } from './operator-access.ts';

export const finalizeUsage = `quorate finalize [flags]     complete an upgrade

  --release              end the rollback window now, so that the new release's options work
${operatorUsage}

  With --release, the previous release can no longer run the store, except as a client.

  Without it, a store from before 0.3 switches to native commands. Run that once every member and
  every process that uses the store is upgraded. It cannot be undone:
  processes with the old library can no longer change counters, rate limits or queues.
  It returns when the data is converted, and is safe to repeat. New clusters start finalized.

  Examples: quorate finalize --endpoints http://127.0.0.1:2379
            quorate finalize --member 127.0.0.1:7001 --secret-file secret.txt
            quorate finalize --release --bucket s3://my-bucket/shop`;

/** Runs the command. Throws `native-store-required` on plain etcd, and `version-mismatch` while a member runs an older release. */
export function finalizeCommand(args: readonly string[]): Promise<number> {
  return asOperator(args, { release: 'switch' }, async (operator, { flags, positionals }) => {
    // An address without its flag would irreversibly finalize the default cluster instead.
    if (positionals.length > 0) {
      throw new QuorateError(
        'invalid-config',
        `unexpected argument "${positionals[0]}": name the cluster with --endpoints or --member`,
      );
    }
    await (flags.release ? operator.finalizeRelease() : operator.store.finalize());
    const done = flags.release ? 'The rollback window has ended.' : 'The store is finalized.';
    console.log(flags.json ? JSON.stringify({ finalized: true }) : done);
    return 0;
  });
}
