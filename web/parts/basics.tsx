/** Basic components that all views share. */
import type { ComponentChildren } from 'preact';

/** A heading with what belongs to it, and tools at its side. */
export function Section({
  title,
  tools,
  children,
}: {
  readonly title: string;
  readonly tools?: ComponentChildren;
  readonly children: ComponentChildren;
}) {
  return (
    <section class="section" aria-label={title}>
      <header>
        <h2>{title}</h2>
        {tools !== undefined && <div class="tools">{tools}</div>}
      </header>
      {children}
    </section>
  );
}

/** Something that has to be seen; `bad` is read out at once. */
export function Notice({
  kind = 'plain',
  children,
}: {
  readonly kind?: 'plain' | 'warn' | 'bad';
  readonly children: ComponentChildren;
}) {
  return (
    <div class={`notice ${kind}`} role={kind === 'bad' ? 'alert' : 'status'}>
      {children}
    </div>
  );
}

/** One of a few, all of which are seen. */
export function Choice<Name extends string>({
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
    <fieldset class="choice" aria-label={label}>
      {options.map(([name, text]) => (
        <button
          key={name}
          type="button"
          aria-pressed={name === chosen}
          onClick={() => choose(name)}
        >
          {text}
        </button>
      ))}
    </fieldset>
  );
}
