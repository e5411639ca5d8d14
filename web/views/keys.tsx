/** The Keys view: the tree and the selected key. */
import { DialogButton } from '../parts/action.tsx';
import { Notice, Section } from '../parts/basics.tsx';
import { Select, useKeyField } from '../parts/inputs.tsx';
import { bytesOf, bytesOfLine, lineOf } from '../state/bytes.ts';
import { keyDrafts } from '../state/drafts.ts';
import { mayChange, separateBy, separator } from '../state/key-ranges.ts';
import { goTo, linkTo, route } from '../state/route.ts';
import { words } from '../words/words.ts';
import { KeyDetails } from './key-details.tsx';
import { KeyTree } from './key-tree.tsx';
import { NewKey } from './new-key.tsx';

export function Keys() {
  const text = words.value;
  const chosen = route.value.details.get('key');
  const drafted = [...keyDrafts.value]
    .flatMap(([key, { typed }]) => (typed === undefined ? [] : lineOf(bytesOf(key))))
    .filter((key) => key !== chosen);
  return (
    <div class={`keys ${chosen === null ? '' : 'chosen'}`}>
      <div class="tree-side">
        <Section
          title={text.keys}
          tools={
            mayChange() && (
              <DialogButton label={text.newKey}>
                <NewKey />
              </DialogButton>
            )
          }
        >
          <GoTo />
          {drafted.map((key) => (
            <Notice key={key} kind="warn">
              <a href={linkTo('keys', { key })}>{text.unsaved(key)}</a>
            </Notice>
          ))}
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
    </div>
  );
}

/** A form that jumps to a key by name, and selects the folder separator. */
function GoTo() {
  const text = words.value;
  const [key, field] = useKeyField(text.goToKey, { required: false });
  const submit = (event: Event): void => {
    event.preventDefault();
    if (key.length > 0) goTo('keys', { key: lineOf(key) });
  };
  const known = ['/', '.', ':', ''];
  const options = known.includes(separator.value) ? known : [...known, separator.value];
  return (
    <form class="go-to" onSubmit={submit}>
      <div class="field">{field}</div>
      <Select
        label={text.separator}
        options={options.map((each) => [each, each === '' ? text.noFolders : each] as const)}
        chosen={separator.value}
        choose={separateBy}
      />
      {/* With two fields, Enter submits only if there is a button. */}
      <button type="submit" hidden />
    </form>
  );
}
