/** Makes text fit for an error message or a log line: bounded, and without the credentials that URLs carry. */

const valueCharactersMax = 200;
const searchedCharactersMax = 200_000;
const userInfo = /:\/\/[^\s/]*@/g;
/** Parameters of signed URLs and connection strings, such as `sig`, `api_key`, `AccountKey` and `pwd`. */
const secretParameter =
  /((?:^|[?&;"'])[\w-]{0,40}(?:key|sig|signature|token|secret|password|credential)=|\b(?:password|pwd)=)[^\s&;"']+/gi;

/** Keeps both ends, because a stack's frames follow its message. */
export function shortened(text: string, charactersMax: number): string {
  if (text.length <= charactersMax) return text;
  const half = Math.floor(charactersMax / 2);
  return `${text.slice(0, half)}…(${text.length - 2 * half} more characters)…${text.slice(-half)}`;
}

/** Hides credentials before it shortens, because a cut could part one from the name that gives it away. */
export function withoutCredentials(text: string, charactersMax = searchedCharactersMax): string {
  if (!text.includes('@') && !text.includes('=')) return shortened(text, charactersMax);
  const hidden = shortened(text, searchedCharactersMax)
    .replace(userInfo, '://***@')
    .replace(secretParameter, '$1***');
  return shortened(hidden, charactersMax);
}

/** Parses JSON, and hides the credentials in its strings. */
export function parseWithoutCredentials(json: string): unknown {
  return JSON.parse(json, (_, value) =>
    typeof value === 'string' ? withoutCredentials(value) : value,
  );
}

/** Begins the message of a schema's failure. A path follows, and then the schema's own words, on one line. */
export const schemaMismatch = 'the schema rejects ';
const schemaWords = new RegExp(`(${schemaMismatch}[^:…\\n]*)[^\\n]*`, 'g');

/**
 * Drops the schema's words from a message or stack, since they quote the value. It goes by the text,
 * which is all that remains of an error that was wrapped or stored.
 */
export function withoutSchemaWords(text: string): string {
  return text.replace(schemaWords, '$1');
}

/** A value that the caller gave. It may be a mistyped address, so any `user:password@` is hidden. */
export function quotable(value: string): string {
  const at = value.lastIndexOf('@');
  const start = /^[^:@]*:\/\//.exec(value)?.[0].length ?? 0;
  const hasPassword = at > start && value.slice(start, at).includes(':');
  const text = hasPassword ? `${value.slice(0, start)}***${value.slice(at)}` : value;
  return withoutCredentials(text, valueCharactersMax);
}

/** Like `JSON.parse`, whose own error quotes the text. That may be a key or a token. */
export function parseQuietly(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch (error) {
    const { message } = error as Error;
    throw message.includes('"') ? new SyntaxError('the text is not valid JSON') : error;
  }
}
