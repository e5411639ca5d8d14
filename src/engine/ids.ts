/** Identifier types for groups and requests. */

/** A group's number, 0 … 2^53 − 1. Never used again once the group is removed. */
export type GroupId = number;

/** The system group, through which all else is found. */
export const SYSTEM_GROUP: GroupId = 0;

/** A number that the driver chose for a request, given back with its answer. */
export type Ticket = number;
