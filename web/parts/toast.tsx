/** A toast notification. */
import { signal } from '@preact/signals';

const shownMs = 6_000;
const toast = signal('');
let hideTimer: ReturnType<typeof setTimeout> | undefined;

export function showToast(text: string): void {
  toast.value = text;
  clearTimeout(hideTimer);
  hideTimer = setTimeout(() => {
    toast.value = '';
  }, shownMs);
}

export function Toast() {
  return (
    <output class="said" aria-live="polite">
      {toast.value}
    </output>
  );
}
