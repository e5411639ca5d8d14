/** The client of the console's API. The token of the console session is stored per tab. */
import {
  callType,
  type Failure,
  sessionHeader,
  wrongCallType,
} from '../../src/console/protocol.ts';
import { isJson } from './value-forms.ts';

const tokenStorageKey = 'quorate-token';
/** During a deploy, a load balancer sends some calls to replicas of another release. */
const attemptsMax = 10;

/** An error response from the server, or a network failure (code `unreachable`). */
export class CallError extends Error {
  readonly code: string;
  /** Whether the member, or a proxy in front of it, is unavailable. */
  readonly isTemporary: boolean;
  /** False if the call was refused. */
  readonly maybeApplied: boolean;

  constructor({ code, message, maybeApplied = false }: Failure, status = 0) {
    super(message);
    this.maybeApplied = maybeApplied;
    this.code = code;
    this.isTemporary = code === 'unreachable' || [429, 502, 503, 504].includes(status);
  }

  /** Whether the user must log in, or log in again. */
  get wantsLogin(): boolean {
    return ['user-name-empty', 'invalid-auth-token'].includes(this.code);
  }
}

const unreachable = (error: unknown): CallError =>
  new CallError({ code: 'unreachable', message: String(error), maybeApplied: true });

export const storedToken = (): string => sessionStorage.getItem(tokenStorageKey) ?? '';

export function setToken(token: string): void {
  if (token === '') sessionStorage.removeItem(tokenStorageKey);
  else sessionStorage.setItem(tokenStorageKey, token);
}

export type Fields = Readonly<Record<string, unknown>>;

/** Sends a request, and throws a {@link CallError} unless it succeeds. */
export async function request(
  name: string,
  fields: Fields = {},
  signal?: AbortSignal,
  token = storedToken(),
): Promise<Response> {
  const headers = { 'content-type': callType, [sessionHeader]: token };
  const init = { method: 'POST', headers, body: JSON.stringify(fields), signal: signal ?? null };
  for (let attempt = 0; attempt < attemptsMax; attempt++) {
    const response = await fetch(`api/${name}`, init).catch((error: unknown) => {
      throw unreachable(error);
    });
    if (response.ok) return response;
    const failure = await failureOf(response);
    if (failure.message !== wrongCallType) throw new CallError(failure, response.status);
  }
  throw new CallError({ code: 'other-release', message: '' }, 503);
}

async function failureOf(response: Response): Promise<Failure> {
  const text = await response.text().catch(String);
  const parsed: Partial<Failure> = isJson(text) ? Object(JSON.parse(text)) : {};
  if (typeof parsed.code === 'string') return parsed as Failure;
  // The response came from a proxy or a request guard, not from the API.
  const { status, statusText } = response;
  const isPage = text.trimStart().startsWith('<');
  const message = isPage ? `A proxy responded: ${status} ${statusText}` : (parsed.message ?? text);
  return { code: `http-${status}`, message: String(message).trim(), maybeApplied: status >= 500 };
}

/** Sends a non-streaming request and parses its JSON response. */
export async function call<Result>(
  name: string,
  fields?: Fields,
  signal?: AbortSignal,
): Promise<Result> {
  const response = await request(name, fields, signal);
  try {
    return (await response.json()) as Result;
  } catch (error) {
    throw unreachable(error);
  }
}
