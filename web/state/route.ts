/** Routing by URL fragment, which is never sent to the server. */
import { signal } from '@preact/signals';

/** The views, in navigation order. */
export const views = ['overview', 'keys', 'queues', 'locks', 'machines', 'access'] as const;
export type View = (typeof views)[number];

export interface Route {
  readonly view: View;
  /** The view's parameters, such as the selected key. */
  readonly details: URLSearchParams;
}

export const route = signal(read());

window.addEventListener('hashchange', () => {
  route.value = read();
});

function read(): Route {
  const [name = '', query = ''] = location.hash.replace(/^#\/?/, '').split('?', 2);
  const view = views.find((each) => each === name) ?? 'overview';
  return { view, details: new URLSearchParams(query) };
}

export function linkTo(view: View, details: Readonly<Record<string, string>> = {}): string {
  const query = new URLSearchParams(details).toString();
  return `#/${view}${query === '' ? '' : `?${query}`}`;
}

export function goTo(view: View, details?: Readonly<Record<string, string>>): void {
  location.hash = linkTo(view, details);
}

/** Sets a parameter for a reload or a copied link. It is no navigation, and leaves `route` as it is. */
export function keepInUrl(name: string, value: string): void {
  const { view, details } = read();
  if ((details.get(name) ?? '') === value) return;
  if (value === '') details.delete(name);
  else details.set(name, value);
  history.replaceState(null, '', linkTo(view, Object.fromEntries(details)));
}
