/**
 * The `clone` fault: a copy of a running member's disk starts on another machine. The peers must
 * reject it and keep the original.
 *
 * A peer that has lost contact with the original cannot tell a copy from a restart, and Raft
 * guarantees nothing then. So a copy that is admitted is crashed before it receives anything, and
 * its admission is a finding only if no other kind of fault has happened.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Member } from '../../member/member.ts';
import { openMemberOn } from '../../member/open-member.ts';
import type { Ports } from '../../ports/ports.ts';
import { port, type SimCluster, tuning } from './cluster.ts';
import type { PlannedFault } from './plan.ts';
import type { FaultContext } from './repairs.ts';

/** The time within which a clone of a member must have been rejected and stopped. */
const rejectionMsMax = 5_000;

export function startClone(context: FaultContext, name: string, fault: PlannedFault): boolean {
  const { cluster } = context;
  if (!isConnectedToAll(cluster, name)) return false;
  context.record(`a copy of ${name} is started on another machine`, name);
  const node = cluster.world.node(`${name}-copy-${fault.id}`);
  node.volume.restore(cluster.node(name).volume.backup());
  const fail = (problem: string): void => {
    if (node.running && context.active() && context.isOnlyKind('clone')) {
      cluster.findings.report('clone', `the copy of ${name} ${problem}`);
    }
    node.crash({ power: 'kept' });
  };
  const ended = (error: unknown): void => {
    if (!(error instanceof QuorateError) || error.code !== 'duplicate-member') {
      return fail(`stopped for another reason than being a copy: ${error}`);
    }
    context.record(`the copy of ${name} is rejected`, name);
    node.crash({ power: 'kept' });
  };
  const runCopy = async (ports: Ports): Promise<unknown> => {
    const advertise = `${fault.dice[0] < 0.5 ? name : node.name}:${port}`;
    const join = cluster.present.map((each) => `${each}:${port}`);
    const options = {
      name,
      dataDir: '',
      listen: `0.0.0.0:${port}`,
      advertise,
      join,
      clusterToken: 'world',
    };
    const copy = await openMemberOn(ports, options, tuning);
    onAdmission(cluster, copy, () => fail('was admitted while the original was connected'));
    return copy.closed;
  };
  node.run((ports) => void runCopy(ports).then(ended, ended));
  cluster.world.after(rejectionMsMax, `stop ${node.name}`, () => fail('was not rejected'));
  return true;
}

function isConnectedToAll(cluster: SimCluster<unknown>, name: string): boolean {
  const id = cluster.running(name)?.engine.self;
  const others = cluster.present.filter((each) => each !== name);
  if (id === undefined || others.length === 0) return false;
  return others.every((other) => cluster.running(other)?.engine.peers.isUp(id));
}

/** Checks, before each network event of the cloned member, whether a peer has admitted it. */
function onAdmission(cluster: SimCluster<unknown>, copy: Member, admitted: () => void): void {
  const { peers, self } = copy.engine;
  const session = peers.sessionOf(self);
  const handle = peers.handle.bind(peers);
  peers.handle = (event) => {
    const isAdmitted = cluster.names.some(
      (name) => cluster.incarnationOf(name)?.engine?.peers.sessionOf(self) === session,
    );
    if (isAdmitted) admitted();
    else handle(event);
  };
}
