/** The console's shell: navigation, login state and connection status. */
import { AppearanceChoices } from './parts/appearance.tsx';
import { Notice } from './parts/basics.tsx';
import { OpenDialog } from './parts/dialog.tsx';
import { Mark } from './parts/mark.tsx';
import { Toast } from './parts/toast.tsx';
import { agreesToDiscard, hasDrafts } from './state/drafts.ts';
import { hasMember, isManaged, oldBecause, oldSinceMs } from './state/live.ts';
import { linkTo, route, type View, views } from './state/route.ts';
import { isLogoutPending, loginNeeded, logout, session, sessionError } from './state/session.ts';
import { Access } from './views/access.tsx';
import { Keys } from './views/keys.tsx';
import { Locks } from './views/locks.tsx';
import { Login } from './views/login.tsx';
import { Machines } from './views/machines.tsx';
import { Overview } from './views/overview.tsx';
import { Queues } from './views/queues/queues.tsx';
import { problemText } from './words/problems.ts';
import { timeText, words } from './words/words.ts';

export function App() {
  const text = words.value;
  return (
    <>
      <header class="top">
        <a class="name" href={linkTo('overview')}>
          <Mark />
          Quorate
        </a>
        {session.value !== undefined && <Navigation />}
        <div class="settings">
          {session.value?.rights === 'read' && (
            <span class="badge" title={text.readOnlyHint}>
              {text.readOnly}
            </span>
          )}
          {session.value?.accessControl && session.value.user !== undefined && (
            <button
              type="button"
              class="button plain"
              onClick={() => (!hasDrafts() || agreesToDiscard()) && logout()}
            >
              {session.value.user.name} · {text.logOut}
            </button>
          )}
          <AppearanceChoices text={text} />
        </div>
      </header>
      <main>
        <Status />
        {loginNeeded.value && <Login />}
        {session.value !== undefined && (
          <div class={oldSinceMs.value === undefined ? '' : 'old'}>
            <CurrentView />
          </div>
        )}
        <OpenDialog />
      </main>
      <Toast />
    </>
  );
}

/** Says why the page shows old data or none, and whether a logout is pending. */
function Status() {
  const text = words.value;
  const [error, sinceMs, cause] = [sessionError.value, oldSinceMs.value, oldBecause.value];
  const notices: [title: string, detail: string][] = [];
  if (isLogoutPending.value) notices.push([text.logoutPending, text.logoutPendingHint]);
  if (session.value !== undefined && sinceMs !== undefined)
    notices.push([text.oldSince(timeText(sinceMs)), cause ? problemText(cause) : text.noResponse]);
  if (session.value === undefined && error !== undefined)
    notices.push([error.isTemporary ? text.offline : text.accessDenied, problemText(error)]);
  if (notices.length === 0) return null;
  return (
    <div class="status">
      <Notice kind="bad">
        {notices.map(([title, detail]) => (
          <p key={title}>
            <strong>{title}</strong> {detail}
          </p>
        ))}
      </Notice>
    </div>
  );
}

function Navigation() {
  const text = words.value;
  const view = viewShown();
  return (
    <nav aria-label={text.views}>
      {views.filter(isAvailable).map((name) => (
        <a key={name} href={linkTo(name)} aria-current={name === view ? 'page' : undefined}>
          {text[name]}
        </a>
      ))}
      {/* A separate page, which shows no data from this cluster. */}
      <a href="./lab" target="_blank" rel="noreferrer">
        {text.laboratory}
      </a>
    </nav>
  );
}

/** Whether the view has content that the current user may see. */
function isAvailable(view: View): boolean {
  const { hasStore = false, hasMachines = false, user } = session.value ?? {};
  if (view === 'overview') return hasMember.value || isManaged.value;
  if (view === 'access' && !hasMember.value) return false;
  const isRestrictedUser = hasMember.value && user !== undefined && !user.everything;
  if (view === 'machines') return (hasStore || hasMachines) && !isRestrictedUser;
  return hasStore && !(view === 'access' && isRestrictedUser);
}

function viewShown(): View {
  const { view } = route.value;
  if (isAvailable(view)) return view;
  return isAvailable('overview') ? 'overview' : 'queues';
}

function CurrentView() {
  switch (viewShown()) {
    case 'keys':
      return <Keys />;
    case 'queues':
      return <Queues />;
    case 'locks':
      return <Locks />;
    case 'machines':
      return <Machines />;
    case 'access':
      return <Access />;
    default:
      return <Overview />;
  }
}
