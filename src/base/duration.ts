/** Go's duration syntax, as used by etcd, Consul and Kubernetes. */
import { QuorateError } from './errors.ts';

const unitMs: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  ms: 1,
  s: 1_000,
  m: 60_000,
  h: 3_600_000,
};

/**
 * Parses a duration such as `1h30m` or `500ms` to milliseconds.
 * @param what the setting's name, for the error message
 * @throws QuorateError `invalid-config`
 */
export function durationMs(text: string, what: string): number {
  if (text === '0') return 0;
  if (!/^(?:\d+(?:\.\d+)?(?:ns|[uµ]s|ms|s|m|h))+$/.test(text)) {
    const message = `${what}: "${text}" is not a valid duration (examples: 500ms, 30s, 1h30m)`;
    throw new QuorateError('invalid-config', message);
  }
  let total = 0;
  for (const [, count, unit] of text.matchAll(/(\d+(?:\.\d+)?)(ns|[uµ]s|ms|s|m|h)/g)) {
    total += Number(count) * unitMs[unit!]!;
  }
  return total;
}
