/**
 * Vitest turns each use of an import into a getter call on an object in dictionary mode, which V8
 * cannot inline. This plugin replaces the getters of constants, functions and classes with their
 * values once a module has run.
 */

const declaration = /^export (?:const|(?:abstract )?class|(?:async )?function\*?) (\w+)/gm;

/** @type {import('vite').Plugin} */
export const constantExports = {
  name: 'constant-exports',
  transform(code, id) {
    if (!/(?<!\.test)\.ts$/.test(id)) return null;
    const names = Array.from(code.matchAll(declaration), ([, name]) => name);
    if (names.length === 0) return null;
    const call = `(${replaceGetters})(__vite_ssr_exports__, ${JSON.stringify(names)});`;
    // The code is only appended to, so the existing source map stays valid.
    return { code: `${code}\n;${call}\n`, map: null };
  },
};

/** @param {Record<string, unknown>} module @param {string[]} names */
function replaceGetters(module, names) {
  for (const name of names) {
    if (name in module) Object.defineProperty(module, name, { value: module[name] });
  }
  // V8 takes an object out of dictionary mode when it is enumerated as a prototype.
  for (const _ in Object.create(module)) break;
}
