/** The command line of the store and service benchmarks. */
import { parseArgs } from 'node:util';

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    ms: { type: 'string' },
    stored: { type: 'string', default: '0' },
    scale: { type: 'string', default: '1' },
    rounds: { type: 'string', default: '5' },
    runs: { type: 'string' },
    'host-ms': { type: 'string', default: '0' },
    against: { type: 'string' },
    'synced-only': { type: 'boolean', default: false },
    fixed: { type: 'boolean', default: false },
    profile: { type: 'boolean', default: false },
  },
});

export const flags = values;
export const only = new RegExp(values.only);
export const durationMs = Number(values.ms ?? 3_000);
export const scale = Number(values.scale);
export const profiling = values.profile;
