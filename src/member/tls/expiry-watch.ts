/**
 * Warns before a process's certificate expires. Established connections outlast that, so nothing else
 * shows it until the next deploy fails.
 */
import type { Cancel } from '../../ports/callbacks.ts';
import type { Credentials, Validity } from '../../ports/streams.ts';
import { Gauge, type Registry } from '../monitoring/prometheus.ts';
import type { TlsPorts } from './credential-files.ts';

/** Automatic issuers renew when a third of the lifetime is left, or earlier. */
const warnsFrom = { share: 1 / 4, msMin: 600_000, msMax: 30 * 86_400_000 };
const checkEveryMs = 5_000;
const logEveryMs = 3_600_000;

export class ExpiryWatch {
  readonly #ports: TlsPorts;
  readonly #current: () => Credentials | undefined;
  #known:
    | { readonly credentials: Credentials | undefined; readonly validity: Validity | undefined }
    | undefined;
  #logged = { text: '', atMs: 0 };
  #cancel: Cancel = () => {};

  constructor(ports: TlsPorts, current: () => Credentials | undefined) {
    this.#ports = ports;
    this.#current = current;
    this.#check();
  }

  get warning(): string | undefined {
    const validity = this.#validity();
    if (validity === undefined) return undefined;
    const { fromMs, untilMs } = validity;
    const { share, msMin, msMax } = warnsFrom;
    const leftMs = untilMs - this.#ports.clock.wallMs();
    if (!(leftMs < Math.min(msMax, Math.max(msMin, share * (untilMs - fromMs))))) return undefined;
    const at = new Date(untilMs).toISOString();
    return leftMs > 0
      ? `the TLS certificate or its CA expires at ${at}: renew it before then, or no replica can connect to this one`
      : `the TLS certificate or its CA expired at ${at}, so no replica can connect to this one: replace its \`certFile\`, or else stop every replica before you deploy a new one`;
  }

  register(registry: Registry): void {
    const gauge: Gauge = new Gauge({
      name: 'quorate_tls_certificate_expiry_timestamp_seconds',
      help: 'When the TLS certificate in use, or one of its issuers, expires.',
      registers: [registry],
      collect: () => {
        const validity = this.#validity();
        if (validity === undefined) gauge.remove();
        else gauge.set(validity.untilMs / 1000);
      },
    });
  }

  close(): void {
    this.#cancel();
  }

  #validity(): Validity | undefined {
    const credentials = this.#current();
    if (credentials !== this.#known?.credentials) {
      const validity = credentials && this.#ports.streams.certificates?.validity(credentials);
      this.#known = { credentials, validity };
    }
    return this.#known?.validity;
  }

  #check(): void {
    const { clock, logger } = this.#ports;
    this.#cancel = clock.after(checkEveryMs, () => this.#check());
    const { warning: text } = this;
    const atMs = clock.monotonicMs();
    const isRecent = text === this.#logged.text && atMs - this.#logged.atMs < logEveryMs;
    if (text === undefined || isRecent) return;
    this.#logged = { text, atMs };
    logger.warn({}, text);
  }
}
