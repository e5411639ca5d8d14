/** Streams responses from a generator, with backpressure. */

import { statusOfError } from '../../etcd/errors.ts';
import type { StreamingHandler } from '../../grpc/server.ts';
import type { ServerCall } from '../../grpc/server-call.ts';

/** Turns a generator into a handler. The call ends with the generator, or with the error it throws. */
export function streamHandler<Request, Response>(
  generate: (request: Request, call: ServerCall<Response>) => AsyncIterable<Response>,
): StreamingHandler<Request, Response> {
  return (call) => {
    let welcome: (() => void) | undefined;
    const run = async (request: Request): Promise<void> => {
      try {
        for await (const response of generate(request, call)) {
          if (call.over) return;
          if (call.send(response)) continue;
          await new Promise<void>((resolve) => {
            welcome = resolve;
            if (call.over) resolve();
          });
        }
        call.finish();
      } catch (error) {
        call.finish(statusOfError(error));
      }
    };
    return {
      received: (request) => void run(request),
      ended: () => {},
      drained: () => welcome?.(),
      over: () => welcome?.(),
    };
  };
}
