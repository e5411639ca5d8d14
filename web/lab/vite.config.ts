/**
 * Builds the laboratory as one self-contained file. Its content security policy allows only its inline
 * script and style, by hash.
 */
import { createHash } from 'node:crypto';
import { fileURLToPath } from 'node:url';
import { defineConfig, type Plugin } from 'vite';

export default defineConfig({
  root: fileURLToPath(new URL('.', import.meta.url)),
  base: './',
  logLevel: 'warn',
  plugins: [withoutMetrics(), inlineAssets()],
  build: {
    outDir: fileURLToPath(new URL('../../dist/console', import.meta.url)),
    // The console's build output is in the same folder.
    emptyOutDir: false,
    modulePreload: false,
    reportCompressedSize: false,
    chunkSizeWarningLimit: 1_000,
    target: 'es2022',
    rolldownOptions: {
      input: fileURLToPath(new URL('lab.html', import.meta.url)),
      checks: { pluginTimings: false },
    },
  },
});

/** The Prometheus client needs Node. The laboratory reads no metrics, so empty classes stand in for it. */
function withoutMetrics(): Plugin {
  const name = '@prometheus-io/client';
  const classes = ['Counter', 'Gauge', 'Histogram', 'Registry'];
  return {
    name: 'without-metrics',
    enforce: 'pre',
    resolveId: (id) => (id === name ? `\0${id}` : undefined),
    load: (id) =>
      id === `\0${name}` ? classes.map((each) => `export class ${each} {}`).join('\n') : undefined,
  };
}

/** Inlines the script and the styles into the HTML page. */
function inlineAssets(): Plugin {
  return {
    name: 'one-file',
    enforce: 'post',
    generateBundle(_options, bundle) {
      const parts = Object.values(bundle);
      const page = parts.find(({ fileName }) => fileName.endsWith('.html'));
      if (page?.type !== 'asset') throw new Error('there is no page');
      const script = parts
        .flatMap((part) => (part.type === 'chunk' ? [part.code] : []))
        .join('')
        .replaceAll('</script', '<\\/script');
      const style = parts
        .flatMap((part) => (part.fileName.endsWith('.css') && part.type === 'asset' ? [part] : []))
        .map(({ source }) => String(source))
        .join('');
      const html = String(page.source)
        .replaceAll(/\s*<script type="module"[^>]*><\/script>|\s*<link rel="stylesheet"[^>]*>/g, '')
        .replace('<!--policy-->', () => policyElement(script, style))
        .replace('</head>', () => `<style>${style}</style>\n  </head>`)
        .replace('</body>', () => `<script type="module">${script}</script>\n  </body>`);
      for (const { fileName } of parts) delete bundle[fileName];
      this.emitFile({ type: 'asset', fileName: 'lab.html', source: html });
    },
  };
}

function policyElement(script: string, style: string): string {
  const policy = [
    "default-src 'none'",
    `script-src '${hashOf(script)}'`,
    `style-src '${hashOf(style)}'`,
    'img-src data:',
    "base-uri 'none'",
    "form-action 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'",
  ].join('; ');
  return `<meta http-equiv="Content-Security-Policy" content="${policy}" />`;
}

function hashOf(text: string): string {
  return `sha256-${createHash('sha256').update(text).digest('base64')}`;
}
