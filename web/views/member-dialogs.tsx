/** Dialogs for leadership transfer and membership changes. */
import { useState } from 'preact/hooks';
import type { MemberState } from '../../src/console/protocol.ts';
import { Dialog } from '../parts/dialog.tsx';
import { Check, TextField } from '../parts/inputs.tsx';
import { members } from '../state/live.ts';
import { call } from '../state/server.ts';
import { words } from '../words/words.ts';

/** A change that the user has started but not yet confirmed. */
export type MemberChange =
  | { readonly kind: 'add' }
  | { readonly kind: 'lead' | 'promote' | 'remove'; readonly member: MemberState };

const calls = { lead: 'move-leader', promote: 'promote-member', remove: 'remove-member' } as const;

export function MemberDialog({ change }: { readonly change: MemberChange }) {
  const text = words.value;
  const [force, setForce] = useState(false);
  if (change.kind === 'add') return <AddMember />;
  const { kind, member } = change;
  const name = member.name || member.peerUrls.join();
  const run = async (): Promise<void> => {
    // Look up the etcd id again, because it can change while the dialog is open: a member that has
    // just started switches to the id that it was assigned when it was added.
    const { number } = member;
    const latest = members.value.find((each) => number !== 0 && each.number === number) ?? member;
    await call(calls[kind], { member: latest.id, ...(force && { force }) });
  };
  return (
    <Dialog
      title={text.memberConfirm[kind](name)}
      action={text.memberAction[kind]}
      isDangerous={kind === 'remove'}
      run={run}
    >
      <p>{text.memberHint[kind]}</p>
      {kind === 'remove' && <Check label={text.forceRemoval} checked={force} change={setForce} />}
    </Dialog>
  );
}

function AddMember() {
  const text = words.value;
  const [peerUrl, setUrl] = useState('http://');
  const [learner, setLearner] = useState(true);
  const [cluster, setCluster] = useState<string>();
  const run = async () => {
    const fields = { peerUrl, learner };
    const { initialCluster } = await call<{ initialCluster: string }>('add-member', fields);
    setCluster(initialCluster);
    return 'stay';
  };
  return (
    <Dialog
      title={text.addMember}
      action={text.announce}
      run={run}
      done={
        cluster !== undefined && (
          <>
            <p>{text.startIt}</p>
            <pre class="shown">
              {`quorate serve --name NEW \\
  --initial-cluster-state existing \\
  --initial-advertise-peer-urls ${peerUrl} \\
  --listen-peer-urls ${peerUrl} \\
  --initial-cluster ${cluster}`}
            </pre>
          </>
        )
      }
    >
      <p class="soft">{text.addMemberHint}</p>
      <TextField label={text.peerUrl} value={peerUrl} change={setUrl} isCode required />
      <Check label={text.asLearner} checked={learner} change={setLearner} />
    </Dialog>
  );
}
