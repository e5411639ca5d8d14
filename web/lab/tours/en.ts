/** What the tours say, step by step, in English. Other languages have the same steps. */
export const en = {
  election: {
    title: 'Election',
    about: 'How a cluster finds its leader, loses it, and finds another.',
    steps: [
      'Five members, and nobody leads. Each follower waits for word from a leader, for a time drawn at random: its election timeout. Press play, and watch who loses patience first.',
      'A candidate has raised its term and voted for itself. Now it asks the others (◆). Each member gives one vote in a term. The arcs around the candidate are the voters; the thick ones are for it.',
      'A majority has voted for it, so it leads. While its heartbeats (●) arrive, nobody else will try. Choose the leader, and kill it.',
      'The others wait in vain. When an election timeout is over, the next one asks, in a higher term.',
      'There is a new leader. Start the member that you killed.',
      'It finds a higher term than its own, and follows. A term never has two leaders: nobody votes twice in it, and any two majorities share a member.',
    ],
  },
  replication: {
    title: 'Replication',
    about: 'How a command gets from one log into all of them.',
    steps: [
      'First somebody has to lead: only the leader takes commands. Press play.',
      'There is a leader. Write something beside the picture.',
      'The leader has appended your command to its own log. The cell is dashed, because nothing is certain yet. It sends the entry (■) to the others, who append it and say so (□).',
      'A majority has the entry: it is committed, which the thick line shows. The leader applies it and answers you. The others learn of it with what they are sent next. Now kill a follower, and write twice more.',
      'Two of three are a majority, so your writes went through. Start the follower again.',
      'The leader has found where that log ends, and sent what it lacked. Two logs that have an entry of the same index and term are the same up to there: Raft calls it log matching.',
    ],
  },
  safety: {
    title: 'Safety',
    about: 'Why an entry that was committed is never lost.',
    steps: [
      'Can a command be lost? Let us try. Press play until somebody leads.',
      'Now cut the leader off, together with one follower. Three are left on the other side.',
      'The old leader does not know yet. Let it have a command.',
      'Two of five have the entry, which is no majority: it stays dashed, and nobody is told that it took effect. Meanwhile the three elect a leader of their own, in a higher term.',
      'Write again: now the new leader takes it, and three of five can commit it.',
      'Mend the split, and keep an eye on the logs.',
      'The old leader met a higher term, and follows. Its dashed entry gave way to the committed one; since its command had not been answered, it was proposed anew. A committed entry never gives way: nobody votes for a candidate whose log is behind their own, and in any majority somebody has that entry.',
    ],
  },
  membership: {
    title: 'Membership changes',
    about: 'How members come and go while the cluster works.',
    steps: [
      'Three members, of whom two are a majority. Press play until somebody leads.',
      'Add a member.',
      'It begins as a learner: it is sent the log, and has no vote. So the majority does not grow before the newcomer can be of use.',
      'It has caught up, and votes. Who belongs to the cluster stands in the log as well, as an entry like any other. Now remove one of the followers.',
      'One at a time is safe: any majority of the old members and any of the new ones have somebody in common, so that both can never decide apart. For larger changes Raft has joint consensus, which needs both majorities for a while.',
    ],
  },
  gossip: {
    title: 'Gossip',
    about: 'How a value reaches a hundred members whom nobody leads.',
    steps: [
      'A hundred members, and no leader. Choose one, and tell it something. Then press play.',
      'Whoever has heard it tells a few others, drawn at random, who do the same. The lines show who told whom. The number that know grows by a factor each round, so a hundred members take hardly longer than ten.',
      'All have heard it. Now split the field.',
      'Tell somebody something new.',
      'One side knows, and the other cannot. Members there no longer answer, and are first suspected, then held to have failed. Mend the split.',
      'They have found each other again, and the value has crossed. Now and then a member compares all that it knows with one other: so nothing stays behind for good.',
    ],
  },
} as const satisfies Record<string, TourWords>;

export interface TourWords {
  readonly title: string;
  readonly about: string;
  readonly steps: readonly string[];
}

export type TourName = keyof typeof en;
