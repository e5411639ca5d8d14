/** The English tour texts. Other languages have the same steps. */
export const en = {
  election: {
    title: 'Election',
    about: 'How a cluster finds its leader, loses it, and finds another.',
    steps: [
      'There are five members and no leader. Each follower waits for a heartbeat until its randomized election timeout expires. Press Play and watch which one times out first.',
      'A candidate has incremented its term and voted for itself. Now it requests votes (◆). Each member votes once per term. The arcs around the candidate are the voters; thick arcs are granted votes.',
      'A majority has voted for it, so it is the leader. While its heartbeats (●) arrive, no follower starts an election. Select the leader and kill it.',
      'The heartbeats have stopped. The first follower to time out starts an election in a higher term.',
      'There is a new leader. Start the member that you killed.',
      'It sees a higher term and becomes a follower. A term never has two leaders: no member votes twice in it, and any two majorities share a member.',
    ],
  },
  replication: {
    title: 'Replication',
    about: 'How a command gets from one log into all of them.',
    steps: [
      'Only the leader accepts commands, so the cluster must elect one first. Press Play.',
      'There is a leader. Write a key with the form next to the diagram.',
      'The leader has appended your command to its own log. The cell is dashed, because the entry is not committed yet. It sends the entry (■) to the followers, which append and acknowledge it (□).',
      'A majority has the entry: it is committed, which the thick line shows. The leader applies it and responds. Followers learn of the commit from its next message. Now kill a follower, and write twice more.',
      'Two of three are a majority, so your writes went through. Start the follower again.',
      'The leader has found where that log ends, and sent the missing entries. Two logs that have an entry of the same index and term are identical up to that entry: Raft calls it log matching.',
    ],
  },
  safety: {
    title: 'Safety',
    about: 'Why an entry that was committed is never lost.',
    steps: [
      'Can a command be lost? Press Play and wait for a leader.',
      'Now press Partition, to cut the leader off together with one follower. Three are left on the other side.',
      'The old leader does not know yet. Send it a command now, before it notices and steps down.',
      'Only two of five can get the entry, which is not a majority: it stays uncommitted and is not acknowledged. Meanwhile the three elect a leader of their own, in a higher term.',
      'Write again: now the new leader accepts it, and three of five can commit it.',
      'Heal the partition, and keep an eye on the logs.',
      'The old leader saw a higher term and stepped down. Its uncommitted entry was overwritten, and the unacknowledged command was proposed again. A committed entry is never overwritten: no member votes for a candidate whose log is behind its own, and every majority includes a member with that entry.',
    ],
  },
  membership: {
    title: 'Membership changes',
    about: 'How members join and leave a running cluster.',
    steps: [
      'With three members, the quorum is two. Press Play and wait for a leader.',
      'Add a member.',
      'It starts as a learner, which receives the log but does not vote. The quorum does not grow until the new member has caught up.',
      'It has caught up and is now a voter. Membership changes are log entries too. Now remove one of the followers.',
      'Changing one member at a time is safe: any majority of the old members and any of the new ones overlap, so they cannot make conflicting decisions. For larger changes Raft has joint consensus, which needs both majorities for a while.',
    ],
  },
  gossip: {
    title: 'Gossip',
    about: 'How a value reaches a hundred members without a leader.',
    steps: [
      'There are a hundred members and no leader. Select one and broadcast a value. Then press Play.',
      'Each member that receives the value forwards it to a few random peers, as the lines show. It spreads exponentially, so a hundred members take hardly longer than ten.',
      'Every member has the value. Now partition the network.',
      'Broadcast a new value.',
      'Only one side receives it. Members on the other side stop responding, and are marked suspect, then failed. Heal the partition.',
      'The sides have reconnected and all members have the value. Each member periodically syncs its full state with a peer, so the cluster always converges.',
    ],
  },
} as const satisfies Record<string, TourWords>;

export interface TourWords {
  readonly title: string;
  readonly about: string;
  readonly steps: readonly string[];
}

export type TourName = keyof typeof en;
