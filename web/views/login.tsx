/** The login form. */
import { useEffect, useRef, useState } from 'preact/hooks';
import { Notice } from '../parts/basics.tsx';
import { login } from '../state/session.ts';
import { problemText } from '../words/problems.ts';
import { words } from '../words/words.ts';

export function Login() {
  const text = words.value;
  const [name, setName] = useState('');
  const [password, setPassword] = useState('');
  const [problem, setProblem] = useState('');
  const [isBusy, setBusy] = useState(false);
  const first = useRef<HTMLInputElement>(null);
  useEffect(() => first.current?.focus(), []);
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    // A second session would replace the first, which then could not be logged out.
    if (isBusy) return;
    setBusy(true);
    setProblem('');
    try {
      await login(name, password);
    } catch (error) {
      setProblem(problemText(error));
    }
    setBusy(false);
  };
  return (
    <form class="login" onSubmit={(event) => void submit(event)}>
      <h1>{text.logIn}</h1>
      <p class="soft">{text.loginRequired}</p>
      {problem !== '' && <Notice kind="bad">{problem}</Notice>}
      <label class="field">
        <span class="label">{text.user}</span>
        <input
          class="input"
          ref={first}
          autocomplete="username"
          autocapitalize="none"
          spellcheck={false}
          required
          value={name}
          onInput={(event) => setName(event.currentTarget.value)}
        />
      </label>
      <label class="field">
        <span class="label">{text.password}</span>
        <input
          class="input"
          type="password"
          autocomplete="current-password"
          required
          value={password}
          onInput={(event) => setPassword(event.currentTarget.value)}
        />
      </label>
      <button class="button main" type="submit" aria-disabled={isBusy}>
        {text.logIn}
      </button>
      {isBusy && <output class="soft">{text.noResponse}</output>}
    </form>
  );
}
