/** Options for tests that need leadership to change only when they ask for it. */
import { peerDefaults } from '../../src/engine/peers/peer-settings.ts';
import type { MemberOptions, MemberSettings } from '../../src/index.ts';
import { patienceMs } from '../processes/waiting.ts';

/**
 * A leader steps down after a stall of one election timeout, which is 200 ms in a test cluster.
 * This raises it to 10 s. First elections and transfers do not wait for it.
 */
export function steady(settings: MemberSettings = {}, tickMs = 10) {
  return {
    tickMs,
    requestTimeoutMs: patienceMs,
    settings: {
      ...settings,
      electionTicks: 10_000 / tickMs,
      spreadLeadersMs: Number.MAX_SAFE_INTEGER,
      peers: { ...peerDefaults, silenceMsMax: patienceMs },
    },
  } satisfies Partial<MemberOptions>;
}
