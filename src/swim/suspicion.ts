/**
 * The timeout after which a suspect is declared dead. With Lifeguard's "dogpile" (section IV-B),
 * independent confirmations shorten it. An isolated or slow member gets none, and waits up to six
 * times as long.
 *
 *     timeout(c) = max(min, max − (max − min) · ln(c + 1) / ln(k + 1))
 *
 * Here c counts confirmations other than the first accuser's, and k is the number expected.
 */

/**
 * Returns the minimum suspicion timeout. It grows with log10 n, as gossip's propagation time does.
 */
export function suspicionMinMs(mult: number, members: number, probeIntervalMs: number): number {
  return mult * Math.max(1, Math.log10(Math.max(1, members))) * probeIntervalMs;
}

/** Returns the total timeout of a suspicion with this many `confirmations`. */
export function suspicionTimeoutMs(limits: {
  confirmations: number;
  confirmationsExpected: number;
  minMs: number;
  maxMs: number;
}): number {
  const { confirmations, confirmationsExpected, minMs, maxMs } = limits;
  if (confirmationsExpected < 1) return minMs;
  const share = Math.log(confirmations + 1) / Math.log(confirmationsExpected + 1);
  return Math.max(minMs, maxMs - (maxMs - minMs) * share);
}

export class Suspicion {
  readonly startMs: number;
  readonly #accusers = new Set<string>();
  readonly #confirmationsExpected: number;
  readonly #minMs: number;
  readonly #maxMs: number;
  #hastened = false;

  constructor(options: {
    startMs: number;
    firstAccuser: string;
    confirmationsExpected: number;
    minMs: number;
    maxMs: number;
  }) {
    this.startMs = options.startMs;
    this.#accusers.add(options.firstAccuser);
    this.#confirmationsExpected = options.confirmationsExpected;
    this.#minMs = options.minMs;
    this.#maxMs = options.maxMs;
  }

  get confirmations(): number {
    return this.#accusers.size - 1;
  }

  /** Whether confirmations were expected but none arrived. */
  get isLonely(): boolean {
    return this.#confirmationsExpected > 0 && this.confirmations === 0 && !this.#hastened;
  }

  /** Drops to the minimum timeout, because another member has declared the suspect dead. */
  hasten(): void {
    this.#hastened = true;
  }

  /** When the suspect is declared dead unless it refutes. */
  get endMs(): number {
    if (this.#hastened) return this.startMs + this.#minMs;
    const confirmationsExpected = this.#confirmationsExpected;
    const limits = { confirmationsExpected, minMs: this.#minMs, maxMs: this.#maxMs };
    return this.startMs + suspicionTimeoutMs({ ...limits, confirmations: this.confirmations });
  }

  /** Records a confirmation. Returns false if it changes nothing. */
  confirm(accuser: string): boolean {
    if (this.confirmations >= this.#confirmationsExpected) return false;
    if (this.#accusers.has(accuser)) return false;
    this.#accusers.add(accuser);
    return true;
  }
}
