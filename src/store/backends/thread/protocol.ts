/**
 * The calls between the main thread and the member's worker thread. Stores with `share` use them
 * too.
 */
import type { QuorateError } from '../../../base/errors.ts';
import type { History } from '../../../cluster/replica/history.ts';
import type { BoardMemory } from '../../../kv/store/read-leases/board.ts';
import type { KeyEvent, RangeRequest, RangeResponse } from '../../../mvcc/request.ts';
import type { Bucket, BucketListOptions, BucketObject } from '../../../ports/bucket.ts';
import type { HttpExchange } from '../../../ports/http.ts';
import type { LogFacts } from '../../../ports/logger.ts';
import type {
  Backend,
  BackendCloseOptions,
  Calls,
  MemberFault,
  StoreMember,
  WatchedRange,
} from '../backend.ts';
import type { OpenStoreOptions } from '../embedded/open-options.ts';
import type { MetricSnapshot } from '../live-registry.ts';
import type { Channel } from './channel.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** The parts of `cluster.bucket` that stay on the main thread. */
export interface HostedBucket {
  /** Empty unless the application implements the bucket. */
  readonly methods: readonly (keyof Bucket)[];
  readonly hasCredentials?: boolean;
  /** Whether `client` is one of Google's or Azure's. */
  readonly lendsAccess?: boolean;
  readonly clientSettings?: readonly string[];
}

export interface OpenRequest {
  readonly version: string;
  readonly options: OpenStoreOptions;
  readonly hostedBucket?: HostedBucket | undefined;
  /** Whether to forward the levels below `warn`. */
  readonly verbose: boolean;
}

export interface ForwardedRequest {
  readonly id: number;
  readonly consoleId: number;
  readonly head: Pick<HttpExchange, 'request' | 'remote' | 'secure' | 'certificate'>;
}

export type ExchangeAction = [
  method: 'pause' | 'resume' | 'respond' | 'respondOnly' | 'end' | 'reset',
  ...args: unknown[],
];

interface WorkerApi extends Omit<Calls, 'range'> {
  range(request: RangeRequest): Omit<RangeResponse, 'kvs'> & { bytes: Uint8Array };
  open(request: OpenRequest): Pick<Backend, 'pollMs'>;
  /** The signal given to `openStore` has fired. */
  abort(input: undefined): void;
  close(options: BackendCloseOptions): void;
  /** Is answered unless the worker's event loop is blocked. */
  ping(input: undefined): void;
  /** The process is exiting, and its main thread is blocked until the worker sets this flag. */
  exit(closed: Int32Array): void;
  /**
   * With `share`, instead of `open`: resolves when the process that runs the member has opened it.
   */
  attach(input: undefined): void;
  /**
   * With `share`: a closing client asks the process that runs the member to do the final shutdown
   * later. Rejects if that process is closing too, in which case the client may have to do it.
   */
  leave(input: undefined): void;
  native(request: Uint8Array): Uint8Array;
  flush(canWait: boolean | undefined): boolean;
  isNeeded(input: undefined): boolean;
  retire(isRetiring: boolean): void;
  members(input: undefined): readonly StoreMember[];
  fault(input: undefined): MemberFault | undefined;
  startBackup(id: number): void;
  readBackup(id: number): Uint8Array | undefined;
  endBackup(id: number): void;
  metrics(input: undefined): readonly MetricSnapshot[];
  watch(input: { id: number; range: WatchedRange }): void;
  acknowledgeWatch(input: { id: number; batches: number }): void;
  progressWatch(id: number): void;
  closeWatch(id: number): void;
  startRenewal(input: { id: bigint; intervalMs: number; times: BigInt64Array }): void;
  leaseReads(board: BoardMemory): number;
  stopRenewal(id: bigint): void;
  openConsole(input: { id: number; hostNames: readonly string[] }): void;
  closeConsole(id: number): void;
  httpRequest(request: ForwardedRequest): void;
  httpBody(input: { id: number; bytes: Uint8Array }): void;
  httpBodyEnded(id: number): void;
  httpClosed(input: { id: number; whole: boolean }): void;
}

interface MainApi {
  log(line: { level: LogLevel; facts: LogFacts; message: string }): void;
  obstacle(text: string): void;
  memberName(name: string): void;
  /** If it is known by then, it arrives before the response to `open` or `attach`. */
  history(history: History): void;
  metricsAdded(metrics: readonly MetricSnapshot[]): void;
  ended(error: QuorateError): void;
  watchEvents(batch: {
    id: number;
    types: readonly KeyEvent['type'][];
    bytes: Uint8Array;
    revision: number;
  }): void;
  watchProgress(report: { ids: readonly number[]; revisions: readonly number[] }): void;
  watchQuiet(input: { id: number; revision: number }): void;
  watchServedBy(input: { id: number; clusterId: bigint; mayHaveRestarted: boolean }): void;
  watchEnded(input: { id: number; error: QuorateError }): void;
  bucketCredentials(input: undefined): unknown;
  bucketAccess(input: undefined): unknown;
  bucketSetting(name: string): unknown;
  bucketGet(key: string): BucketObject | undefined;
  bucketPut(input: { key: string; bytes: Uint8Array }): void;
  bucketSwap(input: {
    key: string;
    bytes: Uint8Array;
    expected: string | undefined;
  }): string | undefined;
  bucketList(range: { prefix: string } & Omit<BucketListOptions, 'signal'>): readonly string[];
  bucketDelete(key: string): void;
  authorize(id: number): string;
  httpAction(input: { id: number; action: ExchangeAction }): void;
  /** Resolves when the response can accept more data. */
  httpWrite(input: { id: number; bytes: Uint8Array }): void;
}

export type MainChannel = Channel<MainApi, WorkerApi>;
export type WorkerChannel = Channel<WorkerApi, MainApi>;
