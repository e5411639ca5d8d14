/** The console's shell: navigation, login state and connection status. */
import { Confirmation } from './parts/action.tsx';
import { AppearanceChoices } from './parts/appearance.tsx';
import { Notice } from './parts/basics.tsx';
import { Mark } from './parts/mark.tsx';
import { Toast } from './parts/toast.tsx';
import { hasMember, isManaged, offline } from './state/live.ts';
import { linkTo, route, type View, views } from './state/route.ts';
import { loginNeeded, logout, session, sessionError } from './state/session.ts';
import { Access } from './views/access.tsx';
import { Keys } from './views/keys.tsx';
import { Locks } from './views/locks.tsx';
import { Login } from './views/login.tsx';
import { Machines } from './views/machines.tsx';
import { Overview } from './views/overview.tsx';
import { Queues } from './views/queues/queues.tsx';
import { words } from './words/words.ts';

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
          {session.value?.user !== undefined && (
            <button type="button" class="button plain" onClick={logout}>
              {session.value.user.name} · {text.logOut}
            </button>
          )}
          <AppearanceChoices text={text} />
        </div>
      </header>
      <main>
        {sessionError.value !== undefined && (
          <Notice kind="bad">
            <p>{sessionError.value.isTemporary ? text.offline : text.accessDenied}</p>
            <p class="soft">{sessionError.value.message}</p>
          </Notice>
        )}
        {loginNeeded.value && <Login />}
        {session.value !== undefined && (
          <>
            {offline.value !== undefined && <Notice kind="bad">{text.offline}</Notice>}
            <CurrentView />
            <Confirmation />
          </>
        )}
      </main>
      <Toast />
    </>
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
  const isRestrictedUser = user !== undefined && !user.everything;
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
