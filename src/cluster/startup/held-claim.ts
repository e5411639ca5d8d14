/**
 * When a member of `openMember()` confirms its claim on a sealed backup. Pure. Its machines arrive only
 * after it has opened, and may not fit the data. While the claim is provisional, such a start costs
 * nothing, so the member holds its application's requests and confirms as late as it can.
 */

export interface OpenGroups {
  /** Whether no group is being opened, and each open one has replayed its log to the agreed state. */
  readonly areChecked: boolean;
  /** Whether every group of the backup has a replica. */
  readonly areComplete: boolean;
  readonly hasRequests: boolean;
}

export interface HeldClaim extends OpenGroups {
  readonly heldMs: number;
  /** How long another replica has waited for this one; 0 if none has. */
  readonly awaitedMs: number;
}

/** An application may open its groups only once its other members have opened. */
const awaitedMsMin = 1_000;
/** Less than the time after which a waiting replica takes the claim over. */
const awaitedMsMax = 7_000;
/** An application may leave a group closed, and serve only remote clients. */
const heldMsMax = 30_000;

export function mayConfirm(claim: HeldClaim): boolean {
  const { areChecked, areComplete, hasRequests, heldMs, awaitedMs } = claim;
  const isNeeded = areComplete || hasRequests || awaitedMs >= awaitedMsMin || heldMs >= heldMsMax;
  return (areChecked && isNeeded) || awaitedMs >= awaitedMsMax;
}
