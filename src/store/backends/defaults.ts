/**
 * What a backend answers where it has nothing to say. It names each default that it takes, so one
 * that forgets a member of `Backend` is a type error:
 *
 *     class Remote extends withDefaults<VirtualClock | 'served'>() implements Backend { … }
 */
import { nativeRequired } from '../../primitives/view.ts';
import type { Backend, BackendPorts } from './backend.ts';

/** The members that only a backend on a virtual clock needs. */
export type VirtualClock =
  'hasManualClock' | 'idleProbesMax' | 'skipsMs' | 'expectIo' | 'checkConnected';

/** The members that only a backend with a member on its host needs. */
export type LocalMember =
  | 'served'
  | 'memberName'
  | 'consoleHost'
  | 'metricsRegistry'
  | 'isNeeded'
  | 'renewInBackground'
  | 'leaseReads'
  | 'retire'
  | 'onEnd';

/** `flush()` has none, because a default would confirm writes that are in no bucket. */
export type Defaulted = Exclude<
  keyof Backend,
  keyof BackendPorts | 'native' | 'call' | 'watch' | 'members' | 'flush'
>;

export const farewellMsDefault = 1_000;

const none = () => undefined;
const unknown = async () => undefined;

const defaults: Pick<Backend, Defaulted> = {
  backup: () => {
    throw nativeRequired('backups');
  },
  pollMs: 4_000,
  user: unknown,
  clusterStatus: unknown,
  alarm: unknown,
  fault: unknown,
  obstacle: '',
  currentRevision: undefined,
  served: undefined,
  memberName: undefined,
  consoleHost: undefined,
  metricsRegistry: undefined,
  isNeeded: async () => false,
  renewInBackground: none,
  leaseReads: async () => 0,
  hasManualClock: false,
  idleProbesMax: Number.POSITIVE_INFINITY,
  skipsMs: 0,
  expectIo: none,
  checkConnected: none,
  retire: none,
  farewellMs: farewellMsDefault,
  onEnd: () => none,
  close: unknown,
};

class Base {
  constructor({ clock, random, logger }: BackendPorts) {
    Object.assign(this, { clock, random, logger });
  }
}
Object.assign(Base.prototype, defaults);

type BaseWith<Name extends Defaulted> = new (
  ports: BackendPorts,
) => BackendPorts & Pick<Backend, Name>;

/** A base class whose type has only the named defaults. */
export function withDefaults<Name extends Defaulted>(): BaseWith<Name> {
  return Base as BaseWith<Name>;
}
