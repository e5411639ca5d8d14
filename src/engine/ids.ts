/** Identifier types for groups and requests. */

/** A group's id, 0 … 2^53 − 1. Never reused after the group is removed. */
export type GroupId = number;

/** The system group, which lists the members and all other groups. */
export const SYSTEM_GROUP: GroupId = 0;

/** A request id chosen by the driver and returned with the response. */
export type Ticket = number;
