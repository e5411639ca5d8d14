/** Labelled form fields. */
import { useLayoutEffect, useState } from 'preact/hooks';
import { bytesOfLine } from '../state/bytes.ts';
import { keepInUrl, route } from '../state/route.ts';
import { words } from '../words/words.ts';

interface FieldProps {
  readonly label: string;
  readonly value: string;
  readonly change: (value: string) => void;
  readonly isCode?: boolean;
  readonly required?: boolean;
}

export function TextField({ label, value, change, isCode = false, required = false }: FieldProps) {
  return (
    <label class="field">
      <span class="label">{label}</span>
      <input
        class={`input ${isCode ? 'code' : ''}`}
        autocomplete="off"
        spellcheck={false}
        required={required}
        value={value}
        onInput={(event) => change(event.currentTarget.value)}
      />
    </label>
  );
}

export function PasswordField({ label, value, change }: FieldProps) {
  return (
    <label class="field">
      <span class="label">{label}</span>
      <input
        class="input"
        type="password"
        autocomplete="new-password"
        required
        value={value}
        onInput={(event) => change(event.currentTarget.value)}
      />
    </label>
  );
}

export function TextArea({ label, value, change, rows }: FieldProps & { readonly rows: number }) {
  return (
    <label class="field">
      <span class="label">{label}</span>
      <textarea
        class="input code"
        spellcheck={false}
        rows={rows}
        value={value}
        onInput={(event) => change(event.currentTarget.value)}
      />
    </label>
  );
}

/** A field next to a heading that filters the list below it. @param name its parameter in the URL */
export function useFilterField(label: string, name: string) {
  const [typed, setTyped] = useState(route.value.details.get(name) ?? '');
  useLayoutEffect(() => keepInUrl(name, typed), [typed, route.value]);
  const field = (
    <input
      class="input"
      type="search"
      autocomplete="off"
      aria-label={label}
      placeholder={label}
      value={typed}
      onInput={(event) => setTyped(event.currentTarget.value)}
    />
  );
  return [typed.trim() || undefined, field] as const;
}

export function Check({
  label,
  checked,
  change,
}: {
  readonly label: string;
  readonly checked: boolean;
  readonly change: (checked: boolean) => void;
}) {
  return (
    <label class="check">
      <input
        type="checkbox"
        checked={checked}
        onChange={(event) => change(event.currentTarget.checked)}
      />
      {label}
    </label>
  );
}

export function Select<Name extends string>({
  label,
  options,
  chosen,
  choose,
}: {
  readonly label: string;
  readonly options: readonly (readonly [name: Name, text: string])[];
  readonly chosen: Name;
  readonly choose: (name: Name) => void;
}) {
  return (
    <label class="field">
      <span class="label">{label}</span>
      <select
        class="input"
        value={chosen}
        onChange={(event) => {
          const found = options.find(([name]) => name === event.currentTarget.value);
          if (found !== undefined) choose(found[0]);
        }}
      >
        {options.map(([name, text]) => (
          <option key={name} value={name}>
            {text}
          </option>
        ))}
      </select>
    </label>
  );
}

/** A key's name as it is typed. A backslash is a backslash, unless escapes are chosen. */
export function useKeyField(label: string, { initial = '', required = true } = {}) {
  const [typed, setTyped] = useState(initial);
  // An initial name is one as `lineOf` shows it.
  const [hasEscapes, setEscapes] = useState(initial.includes('\\'));
  const field = (
    <>
      <TextField label={label} value={typed} change={setTyped} isCode required={required} />
      {typed.includes('\\') && (
        <Check label={words.value.useEscapes} checked={hasEscapes} change={setEscapes} />
      )}
    </>
  );
  return [hasEscapes ? bytesOfLine(typed) : new TextEncoder().encode(typed), field] as const;
}
