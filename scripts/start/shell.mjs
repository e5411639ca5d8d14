/** Commands that `npm start` prints, in the syntax of the user's shell. */

/**
 * @typedef {object} Shell
 * @property {(name: string, value: string) => string} setVariable
 * @property {(url: string) => string} get
 * @property {(url: string, json: string, method?: string) => string} send
 * @property {(pid: number | undefined) => string} kill
 */

/** @param {string | undefined} method */
const methodFlag = (method) => (method === undefined ? '' : ` -X ${method}`);

/** @type {Shell} */
const posix = {
  setVariable: (name, value) => `export ${name}=${value}`,
  // zsh treats an unquoted `?` as a pattern.
  get: (url) => (url.includes('?') ? `curl '${url}'` : `curl ${url}`),
  send: (url, json, method) => `curl ${url}${methodFlag(method)} -d '${json}'`,
  kill: (pid) => `kill -9 ${pid}`,
};

/** @type {Shell} */
const cmd = {
  setVariable: (name, value) => `set ${name}=${value}`,
  get: (url) => `curl.exe ${url}`,
  send: (url, json, method) =>
    `curl.exe ${url}${methodFlag(method)} -d "${json.replaceAll('"', '\\"')}"`,
  kill: (pid) => `taskkill /F /PID ${pid}`,
};

/** @type {Shell} */
const powerShell = {
  ...cmd,
  setVariable: (name, value) => `$env:${name} = '${value}'`,
  // PowerShell 5 and 7 pass quotes in arguments differently; standard input works in both.
  send: (url, json, method) => `'${json}' | curl.exe ${url}${methodFlag(method)} -d '@-'`,
};

/**
 * @param {string} platform
 * @param {Readonly<Record<string, string | undefined>>} env
 * @returns {Shell}
 */
export function shellOf(platform, env) {
  if (platform !== 'win32') {
    if (!env.SHELL?.endsWith('csh')) return posix;
    return { ...posix, setVariable: (name, value) => `setenv ${name} ${value}` };
  }
  // Git Bash's `kill` does not know Windows process ids.
  if (env.MSYSTEM !== undefined) return { ...posix, kill: (pid) => `taskkill -F -PID ${pid}` };
  // Detect PowerShell, although npm runs scripts through cmd.exe: only PowerShell adds a folder in
  // the user's home to PSModulePath.
  const home = env.USERPROFILE?.toLowerCase();
  return home !== undefined && env.PSModulePath?.toLowerCase().includes(home) ? powerShell : cmd;
}

export const shell = shellOf(process.platform, process.env);
