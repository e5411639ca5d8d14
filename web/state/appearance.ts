/** The light or dark theme. It defaults to the system setting. */
import { effect, signal } from '@preact/signals';
import { language } from '../words/language.ts';

export type Theme = 'light' | 'dark';

const place = 'quorate-theme';
const system = window.matchMedia('(prefers-color-scheme: dark)');

function chosen(): Theme | undefined {
  const theme = localStorage.getItem(place);
  return theme === 'light' || theme === 'dark' ? theme : undefined;
}

const ofSystem = (): Theme => (system.matches ? 'dark' : 'light');

export const theme = signal<Theme>(chosen() ?? ofSystem());

system.addEventListener('change', () => {
  theme.value = chosen() ?? ofSystem();
});

export function choose(wanted: Theme): void {
  localStorage.setItem(place, wanted);
  theme.value = wanted;
}

effect(() => {
  document.documentElement.dataset.theme = theme.value;
  document.documentElement.lang = language.value === 'zh' ? 'zh-CN' : 'en';
});
