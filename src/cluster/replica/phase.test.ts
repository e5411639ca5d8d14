import { expect, test, vi } from 'vitest';
import { Lifecycle } from './lifecycle.ts';
import { firstPhase, nextPhase, type Phase, type PhaseEvent } from './phase.ts';

const after = (events: string): Phase =>
  (events.split(' ') as PhaseEvent[]).reduce(nextPhase, firstPhase);
const member = 'member-opened caught-up prepared';
const claimant = 'claimant-opened caught-up prepared';

test.each<[string, Partial<Phase>]>([
  [member, { stage: 'settling' }],
  [`${member} settled backed-up`, { stage: 'serving', isOpen: true }],
  [`client-ready ${member}`, { stage: 'serving', isOpen: true }],
  [`client-ready ${member}-without-backup`, { stage: 'settling', isOpen: true }],
  [`client-ready ${claimant} settled`, { stage: 'confirming', hasClaim: true, isOpen: true }],
  [`${claimant} settled claim-unanswered settled claim-won`, { stage: 'backing-up' }],
  [`${claimant} leave`, { stage: 'withdrawing', hasClaim: true }],
  [`${claimant} settled leave claim-won left-alone`, { stage: 'sealing' }],
  [`${claimant} member-stopped close`, { stage: 'closed' }],
  ['claimant-opened contacted', { stage: 'serving', isOpen: true }],
  ['member-opened retire member-stopped', { isRetiring: true }],
  ['retire stay', {}],
])('%s leads to %o', (events, phase) => {
  expect(after(events)).toEqual({ ...firstPhase, ...phase });
});

test.each([
  ...[
    'caught-up',
    'contacted',
    'prepared',
    'prepared-without-backup',
    'settled',
    'leave',
    'member-stopped',
  ],
  ...[
    'member-opened',
    'claimant-opened',
    'client-ready',
    'claim-won',
    'claim-unanswered',
    'close',
  ].map((event) => `${member} ${event}`),
  `${claimant} settled backed-up`,
  `${claimant} leave left-alone`,
  `${claimant} leave leave`,
  `${member} leave left-alone leave`,
  'close leave',
])('%s is impossible', (events) => {
  expect(() => after(events)).toThrow(`got the event ${events.split(' ').at(-1)}`);
});

test('a replica opens once', () => {
  const [life, listener] = [new Lifecycle(), vi.fn()];
  life.onOpen(listener);
  for (const event of ['retire', 'client-ready', 'client-ready'] as const) life.send(event);
  expect(listener).toHaveBeenCalledOnce();
});
