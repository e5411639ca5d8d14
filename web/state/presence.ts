/** Which members the connected member can reach, and whether they form a quorum. */
import { computed } from '@preact/signals';
import { members, reports, update } from './live.ts';

/** The members that the connected member can reach, including itself. */
export const present = computed<ReadonlySet<number>>(() => {
  const self = update.value?.self ?? 0;
  const links = reports.value.get(self)?.links ?? [];
  return new Set([self, ...links.filter(({ connected }) => connected).map(({ to }) => to)]);
});

export const quorum = computed(() => {
  const voters = members.value.filter(({ role }) => role === 'voter');
  const needed = Math.floor(voters.length / 2) + 1;
  const reachable = voters.filter(({ number }) => present.value.has(number)).length;
  return { voters, needed, present: reachable, isThere: reachable >= needed };
});
