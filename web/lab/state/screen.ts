/** The screen size and the reduced-motion preference. */
import { type Signal, signal } from '@preact/signals';

export const isNarrow = matched('(max-width: 48rem)');
export const prefersReducedMotion = matched('(prefers-reduced-motion: reduce)');

function matched(query: string): Signal<boolean> {
  const list = window.matchMedia(query);
  const matches = signal(list.matches);
  list.addEventListener('change', () => {
    matches.value = list.matches;
  });
  return matches;
}
