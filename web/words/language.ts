/** The selected language. It defaults to the browser's. */
import { signal } from '@preact/signals';

/** Each language is labelled with its native name. */
export const languages = { en: 'English', zh: '中文' } as const;
export type Language = keyof typeof languages;

const storageKey = 'quorate-language';

function initial(): Language {
  const chosen = localStorage.getItem(storageKey) ?? navigator.language;
  return chosen.startsWith('zh') ? 'zh' : 'en';
}

export const language = signal<Language>(initial());

export function setLanguage(chosen: Language): void {
  language.value = chosen;
  localStorage.setItem(storageKey, chosen);
}
