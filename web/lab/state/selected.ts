/** The selected member or link. */
import { signal } from '@preact/signals';

export type Selected =
  { readonly member: string } | { readonly between: readonly [string, string] } | undefined;

export const selected = signal<Selected>(undefined);

/** Selects a member or link, or deselects it if it is already selected. */
export function select(wanted: Exclude<Selected, undefined>): void {
  selected.value = isSelected(wanted) ? undefined : wanted;
}

export function isSelected(wanted: Exclude<Selected, undefined>): boolean {
  return JSON.stringify(selected.value) === JSON.stringify(wanted);
}
