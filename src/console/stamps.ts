/** A row has a stamp, and an action sends it back as `seen`, so that it changes only what its dialog showed. */
import { crc32c } from '../base/crc32c.ts';
import type { Fields } from './fields.ts';

export function stampOf(shown: unknown): string {
  return String(crc32c(new TextEncoder().encode(JSON.stringify(shown))));
}

/** The subject of an action is no longer as it was shown. Nothing was changed. */
export class Conflict extends Error {
  constructor(subject: string) {
    super(`${subject} has changed since it was shown: look at it again`);
  }
}

/** @throws Conflict if the request has another stamp */
export function checkSeen(fields: Fields, stamp: string | undefined, subject: string): void {
  if (fields.has('seen') && fields.text('seen') !== stamp) throw new Conflict(subject);
}
