/**
 * The workload of `quorate sim`: clients write, swap, add and read registers, with or without
 * sessions, and their history is checked. The seed selects memory or disk storage.
 */
import { QuorateError } from '../../base/errors.ts';
import type { Machine } from '../../engine/group/machine.ts';
import type { Finding } from '../checkers/findings.ts';
import { History } from '../checkers/history.ts';
import { checkLinearizable } from '../checkers/linearizability.ts';
import type { ClientContext } from '../run/cluster.ts';
import type { Plan } from '../run/plan.ts';
import type { Subject } from '../run/run.ts';
import { kindOf, openRegisters, type RegisterKind } from './kinds.ts';
import { type Register, type RegisterInput, Registers, registerModel } from './registers.ts';
import type { RegisterService } from './service.ts';
import { type SessionChange, SessionChanges } from './sessions.ts';
import { registersTwo } from './upgraded.ts';

const groupName = 'registers';
const keyCount = 5;
/** How many consecutive attempts a client makes before it moves on. */
const attemptsMax = 4;
/** One client step in this many retries a pending write of any client. */
const stepsPerRetry = 6;
/** The timeout of requests in a session. It is short, so that some outcomes stay unknown. */
const sessionTimeoutMs = 500;

/** The application under test with its checks, and what its clients have seen so far. */
export interface RegisterRun {
  readonly subject: Subject<RegisterService>;
  readonly history: History<RegisterInput, Register>;
  readonly sessions: SessionChanges;
}

/**
 * Creates the workload for one run of a fault schedule. The seed picks the kind of registers, which
 * have two versions if the schedule includes upgrades.
 */
export function registerRunFor({ seed, faults }: Pick<Plan, 'seed' | 'faults'>): RegisterRun {
  const isVersioned = faults.some(({ kind }) => kind === 'rolling-upgrade');
  return registerRun(seed, { ...kindOf(seed), isVersioned });
}

/**
 * Creates the workload for one run. The seed picks the kind of registers; without one, they are in
 * memory and use no sessions.
 */
export function registerRun(seed?: number, kind: RegisterKind = kindOf(seed)): RegisterRun {
  const clients = new RegisterClients();
  const { history, sessions } = clients;
  return {
    history,
    sessions,
    subject: {
      application: {
        group: groupName,
        open: (member, options) => openRegisters(kind, member, options),
        step: (service, context) =>
          kind.hasSessions
            ? clients.requestInSession(service, context)
            : clients.request(service, context, clients.randomInput(context)),
      },
      fresh: machineFactoryOf(kind),
      check: (service) => sessions.check(service.effects()) ?? service.check?.(),
      awaits: (services) => (kind.isVersioned ? isUpgradeComplete(services) : true),
      judge: () => clients.judge(),
    },
  };
}

/** All clients of a run, with their requests and responses. */
class RegisterClients {
  readonly history = new History<RegisterInput, Register>();
  readonly sessions = new SessionChanges();
  /** The last version of each register that each client saw, which its swaps expect. */
  readonly #versions = new Map<string, number>();
  #nextValue = 1;

  randomInput({ random, client }: ClientContext): RegisterInput {
    const key = `k${random.below(keyCount)}`;
    const value = this.#nextValue++;
    const kind = random.below(8);
    if (kind < 3) return { type: 'read', key };
    if (kind < 6) return { type: 'write', key, value };
    if (kind < 7) return { type: 'add', key, by: 1 + random.below(9) };
    return { type: 'swap', key, version: this.#versions.get(`${client} ${key}`) ?? 0, value };
  }

  async request(
    service: RegisterService,
    { client }: ClientContext,
    input: RegisterInput,
  ): Promise<void> {
    const operation = this.history.call(client, input);
    try {
      const output =
        input.type === 'read' ? await service.read(input.key) : await service.change({ input });
      this.history.done(operation, output);
      this.#versions.set(`${client} ${input.key}`, output.version);
    } catch (error) {
      // A failed read never has an effect.
      const maybeApplied =
        input.type !== 'read' && error instanceof QuorateError && error.maybeApplied;
      this.history.failed(operation, maybeApplied);
      throw error;
    }
  }

  async requestInSession(service: RegisterService, context: ClientContext): Promise<void> {
    const { history, sessions } = this;
    const { random, client } = context;
    const isRetry = random.below(stepsPerRetry) === 0;
    const randomPending = isRetry ? sessions.anyOpen((limit) => random.below(limit)) : undefined;
    const pending = randomPending ?? sessions.openOf(client);
    if (pending !== undefined) {
      await this.#submitWithRetries(service, pending);
      return;
    }
    const input = this.randomInput(context);
    if (input.type === 'read') return this.request(service, context, input);
    const change = sessions.begin(client, history.call(client, input));
    const { version } = await this.#submitWithRetries(service, change);
    this.#versions.set(`${client} ${input.key}`, version);
  }

  /** Retries a session change until it succeeds, definitely fails, or runs out of attempts. */
  async #submitWithRetries(service: RegisterService, change: SessionChange): Promise<Register> {
    const { history, sessions } = this;
    const { id, session, input, operation } = change;
    for (let attempt = 1; ; attempt++) {
      change.attempts++;
      if (change.attempts > 1) sessions.repeated++;
      try {
        const output = await service.change(
          { input, id },
          { session, timeoutMs: sessionTimeoutMs },
        );
        if (sessions.answer(change, output)) history.done(operation, output);
        return output;
      } catch (error) {
        if (!(error instanceof QuorateError)) throw error;
        const { maybeApplied } = error;
        if (sessions.failed(change, maybeApplied)) history.failed(operation, false);
        if (!maybeApplied || attempt === attemptsMax) throw error;
      }
    }
  }

  /** Checks the responses that the clients received. */
  judge(): Finding[] {
    const { history, sessions } = this;
    const findings = sessions.wrong.map((message) => ({ rule: 'answered-differently', message }));
    const verdict = checkLinearizable(
      registerModel,
      history.observed(({ type }) => type !== 'read'),
    );
    if (verdict.linearizable) return findings;
    const { part, stuck, before } = verdict;
    const lines = before.map((each) => `  ${JSON.stringify(each)}`);
    const message = `no linearization explains ${JSON.stringify(stuck)} of register ${part}, after\n${lines.join('\n')}`;
    return [...findings, { rule: 'not-linearizable', message }];
  }
}

/** A factory for fresh machines, unless they need a store. */
function machineFactoryOf({ isOnDisk, isVersioned }: RegisterKind): (() => Machine) | undefined {
  if (isVersioned) return () => registersTwo.create({ name: groupName });
  return isOnDisk ? undefined : () => new Registers();
}

/** Whether the active version is the highest that all members support. */
function isUpgradeComplete(services: readonly RegisterService[]): boolean {
  const versions = services.map((service) => service.versions?.() ?? { own: 1, active: 1 });
  // A group has no active version before its first command.
  if (versions.every(({ active }) => active === 0)) return true;
  const all = versions.every(({ own }) => own === 2);
  return versions.every(({ active }) => active === (all ? 2 : 1));
}
