/** Runs tests without the guard whose index is in `QUORATE_REMOVED_GUARD`. */
import { defineConfig } from 'vitest/config';
import { guards } from './guards.ts';

const [file, find, replace] = guards[Number(process.env.QUORATE_REMOVED_GUARD)]!.removal;

export default defineConfig({
  test: { testTimeout: 120_000 },
  plugins: [
    {
      name: 'remove-guard',
      enforce: 'pre',
      transform: (code, id) =>
        id.endsWith(`/src/${file}`) ? code.replace(find, () => replace) : undefined,
    },
  ],
});
