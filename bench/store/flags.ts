/** The command line of the store benchmark. */
import { parseArgs } from 'node:util';

const { values } = parseArgs({
  options: {
    only: { type: 'string', default: '' },
    ms: { type: 'string', default: '3000' },
    scale: { type: 'string', default: '1' },
    profile: { type: 'boolean', default: false },
  },
});

export const only = new RegExp(values.only);
export const durationMs = Number(values.ms);
export const scale = Number(values.scale);
export const profiling = values.profile;
