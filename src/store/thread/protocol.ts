/** What the main thread and the member's worker thread ask of each other. */
import type { QuorateError } from '../../base/errors.ts';
import type {
  KeyEvent,
  RangeRequest,
  RangeResponse,
  TxnRequest,
  TxnResponse,
} from '../../mvcc/request.ts';
import type { HttpExchange } from '../../ports/http.ts';
import type { LogFacts } from '../../ports/logger.ts';
import type { Lease, StoreMember, WatchedRange } from '../backends/backend.ts';
import type { OpenStoreOptions } from '../open.ts';
import type { Channel } from './channel.ts';

export type LogLevel = 'debug' | 'info' | 'warn' | 'error';

/** A metric with its values, as prom-client reports it. */
export interface MetricSnapshot {
  readonly name: string;
}

export interface OpenRequest {
  readonly version: string;
  readonly options: OpenStoreOptions;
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

interface WorkerApi {
  open(request: OpenRequest): readonly MetricSnapshot[];
  /** The signal given to `openStore` has fired. */
  abort(input: undefined): void;
  close(input: undefined): void;
  native(request: Uint8Array): Uint8Array;
  transact(request: TxnRequest): TxnResponse;
  range(request: RangeRequest): RangeResponse;
  grantLease(ttlSeconds: number): Lease;
  keepLease(id: bigint): number;
  revokeLease(id: bigint): void;
  members(input: undefined): readonly StoreMember[];
  startBackup(id: number): void;
  readBackup(id: number): Uint8Array | undefined;
  endBackup(id: number): void;
  metrics(input: undefined): readonly MetricSnapshot[];
  watch(input: { id: number; range: WatchedRange }): void;
  acknowledgeWatch(input: { id: number; batches: number }): void;
  closeWatch(id: number): void;
  startRenewal(input: { id: bigint; intervalMs: number; times: BigInt64Array }): void;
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
  ended(error: QuorateError): void;
  watchEvents(batch: { id: number; events: readonly KeyEvent[]; revision: number }): void;
  watchEnded(input: { id: number; error: QuorateError }): void;
  authorize(id: number): string;
  httpAction(input: { id: number; action: ExchangeAction }): void;
  /** Resolves when the response has room for more. */
  httpWrite(input: { id: number; bytes: Uint8Array }): void;
}

export type MainChannel = Channel<MainApi, WorkerApi>;
export type WorkerChannel = Channel<WorkerApi, MainApi>;
