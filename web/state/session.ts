/** The current user, what they may do, and the start and end of their login. */
import { computed, signal } from '@preact/signals';
import type { Session } from '../../src/console/protocol.ts';
import { CallError, call, request, setToken, storedToken } from './server.ts';

const retryDelayMs = 2_000;
const endingStorageKey = 'quorate-ending';

/** Undefined until the server responds, and without access. No view is mounted then. */
export const session = signal<Session | undefined>(undefined);
/** Whether a login is needed before anything is shown. */
export const loginNeeded = signal(false);
/** The error that prevented the session from loading. */
export const sessionError = signal<CallError | undefined>(undefined);
/** Changes when the user logs out or another one logs in. Drafts do not outlast it. */
export const visit = signal(0);
/** Whether the cluster has not confirmed a logout yet. */
export const isLogoutPending = signal(false);

/** Whether the console allows writes. A user's roles further restrict which keys. */
export const mayWrite = computed(() => session.value?.rights === 'write');
/** With access control on, only root may manage members, alarms, compaction and permissions. */
export const mayAdminister = computed(() => {
  return mayWrite.value && (session.value?.user?.everything ?? true);
});
/** The console can change membership only if there is a store. */
export const mayChangeMembers = computed(() => {
  return mayAdminister.value && session.value?.hasStore === true;
});

let lastUser: string | undefined;
let tokenChanged = (): void => {};

export function onTokenChange(listener: () => void): void {
  tokenChanged = listener;
}

export const needsLogin = ({ accessControl, user }: Session): boolean =>
  accessControl && user === undefined;

/** @param found undefined if access is denied */
export function setSession(found: Session | 'ended' | undefined): void {
  if (found === 'ended') return endLogin();
  loginNeeded.value = found !== undefined && needsLogin(found);
  const usable = loginNeeded.value ? undefined : found;
  if (JSON.stringify(usable) !== JSON.stringify(session.value)) session.value = usable;
}

export async function login(name: string, password: string): Promise<void> {
  const { token } = await call<{ token: string }>('login', { name, password });
  if (name !== lastUser) visit.value++;
  setToken(token);
  tokenChanged();
}

export function logout(): void {
  visit.value++;
  endLogin();
}

/** A member that has restarted rejects a session that the others still accept, so that is ended too. */
function endLogin(): void {
  const token = storedToken();
  lastUser = session.value?.user?.name ?? lastUser;
  session.value = undefined;
  loginNeeded.value = true;
  if (token === '') return;
  const earlier = endingTokens();
  sessionStorage.setItem(endingStorageKey, [...earlier, token].join(' '));
  setToken('');
  tokenChanged();
  if (earlier.length === 0) void endSessions();
}

const endingTokens = (): string[] => sessionStorage.getItem(endingStorageKey)?.match(/\S+/g) ?? [];

/** Repeats each logout until the cluster confirms it, also after a reload. */
export async function endSessions(): Promise<void> {
  for (let [token] = endingTokens(); token !== undefined; [token] = endingTokens()) {
    try {
      await request('logout', {}, AbortSignal.timeout(2 * retryDelayMs), token);
      sessionStorage.setItem(endingStorageKey, endingTokens().slice(1).join(' '));
    } catch (error) {
      if (!(error instanceof CallError)) throw error;
      isLogoutPending.value = true;
      await new Promise((resolve) => setTimeout(resolve, retryDelayMs));
    }
  }
  isLogoutPending.value = false;
}
