/** The current user and their permissions. */
import { computed, signal } from '@preact/signals';
import type { Session } from '../../src/console/protocol.ts';
import { CallError, call, setToken } from './server.ts';

const retryDelayMs = 1_000;

/** Undefined until the server responds, and while a login is required. */
export const session = signal<Session | undefined>(undefined);
/** Whether a login is needed before anything is shown. */
export const loginNeeded = signal(false);
/** The error that prevented the session from loading. */
export const sessionError = signal<CallError | undefined>(undefined);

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

/** Fetches the current session. Called again after each login. */
export async function loadSession(): Promise<void> {
  try {
    const found = await call<Session>('session');
    loginNeeded.value = found.accessControl && found.user === undefined;
    session.value = loginNeeded.value ? undefined : found;
    sessionError.value = undefined;
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    if (error.wantsLogin) return logout();
    sessionError.value = error;
    // Retry, because the member may still be starting or electing a leader.
    if (error.isTemporary) setTimeout(() => void loadSession(), retryDelayMs);
  }
}

export async function login(name: string, password: string): Promise<void> {
  const { token } = await call<{ token: string }>('login', { name, password });
  setToken(token);
  await loadSession();
}

export function logout(): void {
  setToken('');
  session.value = undefined;
  sessionError.value = undefined;
  loginNeeded.value = true;
}
