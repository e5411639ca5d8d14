/** `quorate members`: lists and changes the members of a cluster. */
import { type OperatedMember, QuorateError } from '../store.ts';
import { asOperator, operatorUsage } from './operator-access.ts';
import { memberTable } from './status.ts';

export const membersUsage = `quorate members [list]                     list the cluster's members
quorate members add ADDRESS [--learner]    add a member by peer URL, or host:port if it is embedded
quorate members remove NAME|ID [--force]   remove a member, which then shuts down
quorate members promote NAME|ID            promote a learner to voter

  --learner              add it as a non-voting learner
  --force                remove it even if the other voters would have no live majority
${operatorUsage}

  A server must be added before it can join. Embedded members join with "join" and the secret.

  Examples: quorate members add http://10.0.0.4:2380
            quorate members remove c --member 10.0.0.1:7001 --secret-file secret`;

/** Runs the command. Throws `invalid-config` for invalid flags, and the cluster's errors. */
export function membersCommand(args: readonly string[]): Promise<number> {
  return asOperator(
    args,
    { learner: 'switch', force: 'switch' },
    async (operator, { flags, positionals }) => {
      const [verb = 'list', target, ...rest] = positionals;
      const isComplete = rest.length === 0 && (verb === 'list') === (target === undefined);
      if (!isComplete || !['list', 'add', 'remove', 'promote'].includes(verb)) {
        console.error(
          `Specify list, or add, remove or promote followed by one member.\n\n${membersUsage}`,
        );
        return 2;
      }
      if (verb === 'add') await operator.add(target!, { learner: flags.learner });
      if (verb === 'remove') await operator.remove(target!, { force: flags.force }).catch(rethrow);
      if (verb === 'promote') await operator.promote(target!).catch(rethrow);
      const members = await operator.members();
      if (flags.json) console.log(JSON.stringify(members));
      else console.log(memberTable(members));
      if (verb === 'add' && !flags.json && target!.includes('://'))
        console.log(howToStart(members, target!));
      return 0;
    },
  );
}

/** Reports an unknown member with the same code for servers and embedded members. */
function rethrow(error: unknown): never {
  const codes = ['unknown-member', 'member-not-found'];
  if (!(error instanceof QuorateError) || !codes.includes(error.code)) throw error;
  throw new QuorateError('member-not-found', `${error.message}: run quorate members to list them`);
}

function howToStart(members: readonly OperatedMember[], url: string): string {
  const known = members.flatMap(({ name, addresses }) =>
    name === '' ? [] : addresses.map((address) => `${name}=${address}`),
  );
  return `
Start it with a unique name:
  quorate serve --name NAME --initial-cluster-state existing \\
    --initial-cluster ${[...known, `NAME=${url}`].join()} \\
    --initial-advertise-peer-urls ${url} --listen-peer-urls ${url} …`;
}
