/** The Keys view: the tree and the selected key. */
import { useEffect, useState } from 'preact/hooks';
import { Section } from '../parts/basics.tsx';
import { Select } from '../parts/inputs.tsx';
import { bytesOfLine, lineOf } from '../state/bytes.ts';
import { readable, separateBy, separator } from '../state/key-ranges.ts';
import { wanted } from '../state/live.ts';
import { goTo, route } from '../state/route.ts';
import { mayWrite } from '../state/session.ts';
import { words } from '../words/words.ts';
import { KeyDetails } from './key-details.tsx';
import { KeyTree } from './key-tree.tsx';
import { NewKey } from './new-key.tsx';

export function Keys() {
  const text = words.value;
  const chosen = route.value.details.get('key');
  const [isAdding, setAdding] = useState(false);
  const ranges = readable.value;
  useEffect(() => {
    wanted.value = { watch: ranges.slice(0, 20) };
    return () => {
      wanted.value = {};
    };
  }, [ranges]);
  return (
    <div class={`keys ${chosen === null ? '' : 'chosen'}`}>
      <div class="tree-side">
        <Section
          title={text.keys}
          tools={
            mayWrite.value && (
              <button type="button" class="button" onClick={() => setAdding(true)}>
                {text.newKey}
              </button>
            )
          }
        >
          <GoTo />
          <KeyTree />
        </Section>
      </div>
      <div class="key-side">
        {chosen === null ? (
          <p class="empty">{text.chooseKey}</p>
        ) : (
          <KeyDetails key={chosen} name={bytesOfLine(chosen)} />
        )}
      </div>
      {isAdding && <NewKey close={() => setAdding(false)} />}
    </div>
  );
}

/** A form that jumps to a key by name, and selects the folder separator. */
function GoTo() {
  const text = words.value;
  const [typed, setTyped] = useState('');
  const submit = (event: Event): void => {
    event.preventDefault();
    if (typed !== '') goTo('keys', { key: lineOf(bytesOfLine(typed)) });
  };
  const known = ['/', '.', ':', ''];
  const options = known.includes(separator.value) ? known : [...known, separator.value];
  return (
    <form class="go-to" onSubmit={submit}>
      <label class="field">
        <span class="label">{text.goToKey}</span>
        <input
          class="input code"
          spellcheck={false}
          autocomplete="off"
          value={typed}
          onInput={(event) => setTyped(event.currentTarget.value)}
        />
      </label>
      <Select
        label={text.separator}
        options={options.map((each) => [each, each === '' ? text.noFolders : each] as const)}
        chosen={separator.value}
        choose={separateBy}
      />
    </form>
  );
}
