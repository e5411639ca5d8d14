/** `quorate/service`: the main file of a service with an embedded store. */
import { wrongValue } from './base/known-options.ts';
import { jsonLogger } from './platform/logging/json-logger.ts';
import { NodeClock } from './platform/node-clock.ts';
import { hostProcess } from './platform/process/host-process.ts';
import { withAdaptedLogger } from './ports/application-logger.ts';
import type { Logger } from './ports/logger.ts';
import { type ServiceOptions, serviceSettings } from './service/options.ts';
import { Service, type StartService } from './service/service.ts';
import { openStore } from './store.ts';

export type { ServiceListener } from './service/front-door.ts';
export type { ServiceOptions } from './service/options.ts';
export type { ServiceContext, StartService } from './service/service.ts';

/**
 * Listens, answers `/livez` and `/readyz`, opens the store and calls `start`. It resolves once the service
 * is ready. On SIGTERM or SIGINT it gives its vote away, finishes requests and jobs, closes the store and
 * exits, by default within 30 s. If the store stops, it exits with code 1.
 *
 * @throws QuorateError `invalid-config`, and the errors of `listen()`, `openStore()` and `start`. It closes
 *   the store first.
 *
 * @example
 * ```ts
 * import { runService } from 'quorate/service';
 *
 * await runService(
 *   { port: 8080, store: { dataDir: './data', cluster: { bucket: './bucket', recover: 'auto' } } },
 *   ({ store }) => async (_request, response) => {
 *     response.end(`visits: ${await store.counter('visits').add()}`);
 *   },
 * );
 * ```
 */
export async function runService(options: ServiceOptions, start: StartService): Promise<void> {
  const settings = serviceSettings(options);
  if (typeof start !== 'function')
    throw wrongValue('the callback of runService()', start, 'a function');
  const { logger } = withAdaptedLogger<{ readonly logger?: Logger }>(settings.store);
  const ports = {
    clock: new NodeClock(),
    logger: logger ?? jsonLogger({ level: 'warn' }),
    host: hostProcess,
    openStore,
  };
  return new Service(ports, settings).run(start as StartService);
}
