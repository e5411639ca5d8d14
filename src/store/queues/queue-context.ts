/** What the parts of one queue object share. */
import type { ByteString } from '../../primitives/byte-string.ts';
import type { Format } from '../keys/formats.ts';
import type { Core } from '../runtime/core.ts';
import type { QueueConfig } from './options.ts';

export interface QueueContext<Value = unknown> extends QueueConfig {
  readonly core: Core;
  readonly name: string;
  /** The name as commands carry it. */
  readonly queue: ByteString;
  readonly format: Format<Value, never>;
}
