/** A toast notification. */
import { signal } from '@preact/signals';

const shownMs = 6_000;
const said = signal('');
let going: ReturnType<typeof setTimeout> | undefined;

export function say(text: string): void {
  said.value = text;
  clearTimeout(going);
  going = setTimeout(() => {
    said.value = '';
  }, shownMs);
}

export function Said() {
  return (
    <output class="said" aria-live="polite">
      {said.value}
    </output>
  );
}
