/** A keyspace as transactions see it. */
import type { Format } from './formats.ts';
import type { Ranges } from './ranges.ts';

/** Where keys lie, and what their values are made of. */
export interface Part<Value, Given> {
  readonly ranges: Ranges;
  readonly format: Format<Value, Given>;
}

/** Every keyspace is one. */
export interface Parted<Value, Given> {
  part(): Part<Value, Given>;
}
