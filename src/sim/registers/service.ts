/** The storage-independent register interface used by clients and checkers. */
import type { ProposeOptions } from '../../member/groups/group.ts';
import type { Register, RegisterChange } from './registers.ts';

/** A group of registers, in memory or on disk. */
export interface RegisterService {
  change(change: RegisterChange, options?: ProposeOptions): Promise<Register>;
  /** Reads a register, linearizably. */
  read(key: string): Promise<Register>;
  /** How often each change that has an id took effect, in this member's own state. */
  effects(): Iterable<readonly [id: string, count: number]>;
  /** Returns any other problem with this member's local state. */
  check?(): string | undefined;
  /** The version that this member runs, and the one that is active here. */
  versions?(): { readonly own: number; readonly active: number };
}
