/** What an application says to open a member. */
import type { NamesOf } from '../base/known-options.ts';
import type { LogOptions } from '../engine/log/settings.ts';
import type { EngineSettings } from '../engine/settings.ts';
import type { Logger } from '../ports/logger.ts';
import type { Stream } from '../ports/streams.ts';
import type { DeadMemberPolicy, Discovery } from './cluster/discovery.ts';
import type { LinkTls } from './drivers/link-driver.ts';

/** A member of a new cluster, as all its first members are told alike. */
export interface PeerOption {
  readonly name: string;
  /** Where the others reach it: `host:port`. */
  readonly address: string;
}

/** Sizes and times for those who have measured that they need others. */
export interface MemberSettings extends Partial<EngineSettings> {
  /** The files of the log. */
  readonly log?: LogOptions;
}

/** How a member is opened. */
export interface MemberOptions {
  /** Unique among the cluster's members; at most 256 bytes of UTF-8. */
  readonly name: string;
  /** This member's directory. It is made if it is not there, and belongs to it alone. */
  readonly dataDir: string;
  /**
   * The members, this one included: the same for each of them, at the first start, at a restart, and
   * when there are to be more. With an empty directory they found a cluster once all of them are there
   * and have nothing either, or join the cluster that is there. Who has a directory goes on with that,
   * and looks here for the others if they have moved.
   */
  readonly peers?: readonly PeerOption[];
  /**
   * Members of an existing cluster, any of which may be asked to be let in: `host:port`. Later they
   * help to find those that have moved.
   */
  readonly join?: readonly string[];
  /**
   * With an empty directory, come back in the place of the member of this name that has lost its own:
   * under a new id, once the old one has been silent for 10 s, and without a vote until all is caught
   * up. Beyond the loopback interface that takes a `secret` or `tls`. Default false.
   */
  readonly replaceLostDisk?: boolean;
  /**
   * Finds members to join through where neither `peers` nor `join` is given, and tells the others
   * where this one is. It never changes who votes.
   */
  readonly discovery?: Discovery;
  /** What becomes of members that `discovery` has not seen for long: by default a warning. */
  readonly deadMembers?: DeadMemberPolicy;
  /**
   * Tells clusters apart that were founded with the same names. A member that gives one is refused as
   * `wrong-cluster` by a cluster that was founded with another.
   */
  readonly clusterToken?: string;
  /**
   * Where to listen for other members: `host:port`, port 0 for a free one. Default: the address
   * among `peers`, else a free port of the loopback interface.
   */
  readonly listen?: string;
  /** Further addresses to listen on: another network's, for instance. */
  readonly listenAlso?: readonly string[];
  /** Where others reach this member, if not where it listens. */
  readonly advertise?: string;
  /**
   * Whether a member that is started again under another address tells the others. Default true.
   * Otherwise they know the first one, until `Member.setMemberAddress` says another.
   */
  readonly moves?: boolean;
  /**
   * Whether to let a process join that says that it is reached there. By default whoever reaches this
   * member may join, if it knows the secret or has a certificate, where there is one.
   */
  readonly admits?: (address: string) => boolean;
  /**
   * Whether a process that is no member, but knows the secret or has a certificate, may remove and
   * promote members, as `quorate members` does. Default true.
   */
  readonly changesFromOutside?: boolean;
  /** What others may know of this member: where its own clients reach it, for instance. */
  readonly tags?: Readonly<Record<string, string>>;
  /**
   * A secret that all members share, where there is no TLS: who does not know it is refused. It is
   * proven, never sent; what follows is not encrypted.
   */
  readonly secret?: string;
  /** TLS with certificates of both sides; `Member.reload` takes new ones without a restart. */
  readonly tls?: LinkTls;
  /**
   * Takes connections to this member's listener that speak another protocol than members do, with
   * what they have sent first still to be received.
   */
  readonly service?: (stream: Stream) => void;
  /** Pino-shaped. Default: warnings and errors as JSON lines to standard error. */
  readonly logger?: Logger;
  /**
   * How long a request may take if it does not say so itself. Default 5,000; opening a group has no
   * limit then.
   */
  readonly requestTimeoutMs?: number;
  /** A request that takes longer is logged as a warning. Default 1,000; infinity for none. */
  readonly slowRequestMs?: number;
  /** Gives up opening, or closes the member, when it fires. */
  readonly signal?: AbortSignal;
  /**
   * Start all the same where the log is damaged (`log-damaged`, `vote-damaged`), and get back from
   * the other members what is lost. Until that is done this member neither votes nor counts towards
   * a majority, which the others must have without it; so of two members neither can be repaired.
   * What is intact is kept. A group whose state was found to differ from the others'
   * (`replica-diverged`) is begun anew in the same way. Default false.
   */
  readonly repair?: boolean;
  /** Pace of heartbeats and elections, in ms. Default 50: elections after 1 to 2 s of silence. */
  readonly tickMs?: number;
  /** Tuning: the defaults suit almost everybody. All members of a cluster shall have the same. */
  readonly settings?: MemberSettings;
}

export const memberOptionNames: NamesOf<MemberOptions> = {
  name: true,
  dataDir: true,
  peers: true,
  join: true,
  replaceLostDisk: true,
  discovery: 'object',
  deadMembers: 'object',
  clusterToken: true,
  listen: true,
  listenAlso: 'list',
  advertise: true,
  moves: true,
  admits: 'function',
  changesFromOutside: true,
  tags: 'object',
  secret: true,
  tls: true,
  service: 'function',
  logger: 'logger',
  requestTimeoutMs: 'number',
  slowRequestMs: 'number',
  signal: 'signal',
  repair: true,
  tickMs: 'number',
  settings: true,
};
