/** The duration of each soak test, set by `npm run soak -- --minutes N`. */
const minutes = Number(process.env.QUORATE_SOAK_MINUTES ?? '10');

export const soakDurationMs = minutes * 60_000;
