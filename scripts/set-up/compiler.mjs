/** Settings that save the TypeScript compiler CPU time. */
import { availableParallelism } from 'node:os';

/** Each of the four default checkers resolves shared types again, which pays only on a free core. */
export const compilerFlags = ['--checkers', String(Math.min(4, availableParallelism()))];

/** The compiler keeps most of what it allocates, so Go's garbage collector finds little. */
export const compilerEnvironment = { GOGC: '400' };
