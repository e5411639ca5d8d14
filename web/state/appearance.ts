/** The light or dark theme. It defaults to the system setting. */
import { effect, signal } from '@preact/signals';
import { language } from '../words/language.ts';

export type Theme = 'light' | 'dark';

const storageKey = 'quorate-theme';
const system = window.matchMedia('(prefers-color-scheme: dark)');

function storedTheme(): Theme | undefined {
  const theme = localStorage.getItem(storageKey);
  return theme === 'light' || theme === 'dark' ? theme : undefined;
}

const systemTheme = (): Theme => (system.matches ? 'dark' : 'light');

export const theme = signal<Theme>(storedTheme() ?? systemTheme());

system.addEventListener('change', () => {
  theme.value = storedTheme() ?? systemTheme();
});

export function choose(wanted: Theme): void {
  localStorage.setItem(storageKey, wanted);
  theme.value = wanted;
}

effect(() => {
  document.documentElement.dataset.theme = theme.value;
  document.documentElement.lang = language.value === 'zh' ? 'zh-CN' : 'en';
});
