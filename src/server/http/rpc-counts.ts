/** Counts gRPC calls under the Go library's metric names, which etcd dashboards use. */
import type { EndedCall, GrpcServer } from '../../grpc/server.ts';
import { statusCodes } from '../../grpc/status.ts';
import type { Clock } from '../../ports/clock.ts';
import { Histogram, headLines } from './histogram.ts';

/** The histogram buckets' upper bounds. */
const boundsMs = [0.5, 1, 2, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000];

/** grpc-go's status names, one of which is spelled differently from the specification. */
const codeNames: Readonly<Record<number, string>> = Object.fromEntries(
  Object.entries(statusCodes).map(([name, code]) => {
    const words = name.replace(/(^|-)(\w)/g, (_match, _dash, letter: string) =>
      letter.toUpperCase(),
    );
    return [code, name === 'ok' ? 'OK' : name === 'cancelled' ? 'Canceled' : words];
  }),
);

/** The counters of one method. */
interface MethodCounts {
  /** The method's Prometheus labels, sorted alphabetically as the Go library writes them. */
  readonly labels: string;
  readonly type: EndedCall['type'];
  readonly codes: Map<number, number>;
  readonly durations: Histogram;
  /** The gateway's calls in flight. */
  open: number;
}

export class RpcCounts {
  readonly #methods = new Map<string, MethodCounts>();

  /** Registers a method, so that its counters start at 0 and the first increase is visible. */
  known(path: string, type: EndedCall['type']): void {
    const [, service = '', method = ''] = path.split('/');
    this.#methods.set(path, {
      labels: `grpc_method="${method}",grpc_service="${service}",grpc_type="${type}"`,
      type,
      codes: new Map([[statusCodes.ok, 0]]),
      durations: new Histogram(boundsMs),
      open: 0,
    });
  }

  /** Counts a call of the gateway, and returns a function that ends it. */
  began(path: string, clock: Pick<Clock, 'monotonicMs'>): (code: number) => void {
    const counts = this.#methods.get(path)!;
    const beganMs = clock.monotonicMs();
    counts.open++;
    return (code) => {
      counts.open--;
      this.ended({ path, type: counts.type, code, tookMs: clock.monotonicMs() - beganMs });
    };
  }

  ended({ path, type, code, tookMs }: EndedCall): void {
    if (!this.#methods.has(path)) this.known(path, type);
    const { codes, durations } = this.#methods.get(path)!;
    codes.set(code, (codes.get(code) ?? 0) + 1);
    durations.add(tookMs);
  }

  lines({ callsByPath }: Pick<GrpcServer, 'callsByPath'>): string[] {
    const [started, handled, seconds] = [
      'grpc_server_started_total',
      'grpc_server_handled_total',
      'grpc_server_handling_seconds',
    ] as const;
    const begun = headLines(started, 'counter', 'RPCs started.');
    const ended = headLines(handled, 'counter', 'RPCs completed, successfully or not.');
    const took = headLines(seconds, 'histogram', 'Duration of unary RPCs in seconds.');
    for (const [path, { labels, type, codes, durations, open }] of this.#methods) {
      let count = open + (callsByPath.get(path) ?? 0);
      for (const [code, calls] of codes) {
        count += calls;
        ended.push(`${handled}{grpc_code="${codeNames[code] ?? 'Unknown'}",${labels}} ${calls}`);
      }
      begun.push(`${started}{${labels}} ${count}`);
      if (type === 'unary' && count > 0) took.push(...durations.lines(seconds, labels));
    }
    return [...begun, ...ended, ...took];
  }
}
