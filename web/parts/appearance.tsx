/** The language and theme switches. */
import { choose, theme } from '../state/appearance.ts';
import { type Language, language, languages, setLanguage } from '../words/language.ts';
import { Choice } from './basics.tsx';

export interface AppearanceWords {
  readonly languageName: string;
  readonly appearance: string;
  readonly light: string;
  readonly dark: string;
}

export function AppearanceChoices({ text }: { readonly text: AppearanceWords }) {
  return (
    <>
      <Choice
        label={text.languageName}
        options={Object.entries(languages).map(([name, own]) => [name as Language, own] as const)}
        chosen={language.value}
        choose={setLanguage}
      />
      <Choice
        label={text.appearance}
        options={[
          ['light', text.light],
          ['dark', text.dark],
        ]}
        chosen={theme.value}
        choose={choose}
      />
    </>
  );
}
