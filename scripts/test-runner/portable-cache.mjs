/**
 * Lets all Node versions share vitest's cache of transformed modules. Its keys include two lists of
 * built-in modules, which differ between versions. Our code imports them all with `node:`.
 * @type {import('vite').Plugin}
 */
export const portableCache = {
  name: 'portable-cache',
  enforce: 'post',
  configEnvironment: {
    order: 'post',
    handler(name, config) {
      if (name === 'ssr')
        config.resolve = { ...config.resolve, builtins: [/^node:/], external: [] };
    },
  },
};
