/**
 * Session commands that are retried until they succeed, and commands fenced by a leader's term. A
 * ledger records every effect, including duplicates, and clients record their responses.
 */
import { QuorateError } from '../../../src/base/errors.ts';
import type {
  CommandContext,
  Machine,
  MachineRestore,
  Outcome,
} from '../../../src/engine/group/machine.ts';
import type { Group } from '../../../src/member/groups/group.ts';
import type { Subject } from '../../../src/sim/run/run.ts';

/** A command's identity, and the index and term at which it was applied. */
interface Effect {
  readonly what: string;
  readonly index: number;
  readonly term: number;
  /** The required term, or 0 for any. */
  readonly required: number;
}

/** Records every effect, including duplicates. */
export class Ledger implements Machine {
  effects: Effect[] = [];

  apply(command: Uint8Array, { index, term }: CommandContext): Outcome {
    const [what = '', required = '0'] = new TextDecoder().decode(command).split(' ');
    this.effects.push({ what, index, term, required: Number(required) });
    // Returning the index distinguishes a deduplicated retry from a second effect.
    return { ok: true, value: index };
  }

  snapshot(): Iterator<Uint8Array, void> {
    return [new TextEncoder().encode(JSON.stringify(this.effects))].values();
  }

  restore(): MachineRestore {
    let text = '';
    return {
      chunk: (bytes) => {
        text += new TextDecoder().decode(bytes);
      },
      finish: () => {
        this.effects = JSON.parse(text) as Effect[];
      },
    };
  }

  hash(): number {
    return this.effects.reduce((sum, { index, term }) => (sum * 31 + index + term) % 2 ** 40, 7);
  }
}

/** The responses that clients received, by command. */
export class Told {
  readonly answers = new Map<string, number>();
  readonly fenced = new Map<string, number>();
  /** Each client's current sequence number, which advances on success. */
  readonly sequences = new Map<number, number>();
  repeated = 0;
  refused = 0;
}

/** The clients, and the check of their commands' effects. */
export function ledgerSubject(told: Told): Subject<Group<Ledger>> {
  const inSession = async (group: Group<Ledger>, client: number): Promise<void> => {
    const sequence = told.sequences.get(client) ?? 1;
    const what = `${client}/${sequence}`;
    const session = { client: `client ${client}`, sequence };
    const command = new TextEncoder().encode(what);
    for (let attempt = 0; ; attempt++) {
      if (attempt > 0) told.repeated++;
      try {
        const answer = (await group.propose(command, { session, timeoutMs: 400 })) as number;
        told.answers.set(what, answer);
        told.sequences.set(client, sequence + 1);
        return;
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        // Abort the step. The client's last command may or may not have taken effect.
        if (attempt === 20 || !error.maybeApplied) throw error;
      }
    }
  };
  const asLeader = async (group: Group<Ledger>, what: string): Promise<void> => {
    const { isLeader, term } = group.leadership;
    if (!isLeader) return;
    const command = new TextEncoder().encode(`${what} ${term}`);
    try {
      const options = { requiredTerm: term, timeoutMs: 3_000 };
      told.fenced.set(what, (await group.propose(command, options)) as number);
    } catch (error) {
      told.refused++;
      throw error;
    }
  };
  let next = 1;
  return {
    application: {
      group: 'ledger',
      open: (member, { timeoutMs }) => member.group('ledger', new Ledger(), { timeoutMs }),
      step: (group, { client, random }) =>
        random.below(3) === 0 ? asLeader(group, `led/${next++}`) : inSession(group, client),
    },
    fresh: () => new Ledger(),
    check: (group) => {
      const { effects } = group.machine;
      const byWhat = new Map<string, Effect>();
      for (const effect of effects) {
        const first = byWhat.get(effect.what);
        if (first !== undefined) {
          return `${effect.what} took effect at ${first.index} and at ${effect.index}`;
        }
        byWhat.set(effect.what, effect);
        if (effect.required !== 0 && effect.required !== effect.term) {
          return `a write fenced by term ${effect.required} landed in ${effect.term}`;
        }
      }
      for (const [what, index] of [...told.answers, ...told.fenced]) {
        if (byWhat.get(what)?.index !== index) {
          return `${what} was answered with ${index}, which is not where it took effect`;
        }
      }
      return undefined;
    },
  };
}
