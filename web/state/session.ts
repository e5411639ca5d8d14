/** The current user and their permissions. */
import { computed, signal } from '@preact/signals';
import type { Session } from '../../src/console/protocol.ts';
import { CallError, call, setToken } from './server.ts';

const againMs = 1_000;

/** Undefined until the server has said it, and while somebody has to log in. */
export const session = signal<Session | undefined>(undefined);
/** Whether a login is needed before anything is shown. */
export const loginNeeded = signal(false);
/** Why nothing can be shown at all. */
export const refused = signal<CallError | undefined>(undefined);

/** Whether something may be changed; of a user's keys the roles say which. */
export const mayWrite = computed(() => session.value?.rights === 'write');
/** Members, alarms, history and the rules of access are root's, where there are users. */
export const mayAdminister = computed(() => {
  return mayWrite.value && (session.value?.user?.everything ?? true);
});
/** Without a store nothing here changes members. */
export const mayChangeMembers = computed(() => {
  return mayAdminister.value && session.value?.hasStore === true;
});

/** Asks who one is; again after each login. */
export async function loadSession(): Promise<void> {
  try {
    const found = await call<Session>('session');
    loginNeeded.value = found.accessControl && found.user === undefined;
    session.value = loginNeeded.value ? undefined : found;
    refused.value = undefined;
  } catch (error) {
    if (!(error instanceof CallError)) throw error;
    if (error.wantsLogin) return logout();
    refused.value = error;
    // A member that is being started may answer soon.
    if (error.code === 'unreachable') setTimeout(() => void loadSession(), againMs);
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
  loginNeeded.value = true;
}
