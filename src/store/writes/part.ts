/** A keyspace as transactions see it. */
import type { Format } from '../values/formats.ts';
import type { Ranges } from './ranges.ts';

/** A keyspace's location and value format. */
export interface Part<Value, Given> {
  readonly ranges: Ranges;
  readonly format: Format<Value, Given>;
}

/** Implemented by every keyspace. */
export interface Parted<Value, Given> {
  part(): Part<Value, Given>;
}
