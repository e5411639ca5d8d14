/** `npm run docs`: builds one searchable site from the guides, the published types and the CLI's help. */
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join, relative, resolve, sep } from 'node:path';
import { pathToFileURL } from 'node:url';
import { builtPath } from './programs.mjs';
import { npmCommand } from './set-up/install.mjs';
import { root } from './set-up/root.mjs';
import { setUpOrExit } from './set-up.mjs';

/** TypeDoc needs the compiler API of TypeScript 6, so both are installed apart from the project. */
const tools = ['typedoc@0.28.20', 'typescript@6.0.3'];
const cache = join(root, '.cache', 'docs');
/** The folders of docs/, in reading order. */
const manualSections = ['Guides', 'Recipes', 'Operations', 'Reference'];

async function loadTypeDoc() {
  const cwd = join(cache, 'tools');
  const stamp = join(cwd, 'installed');
  if (!existsSync(stamp) || readFileSync(stamp, 'utf8') !== tools.join()) {
    mkdirSync(cwd, { recursive: true });
    writeFileSync(join(cwd, 'package.json'), '{ "private": true }');
    const { command, args, shell } = npmCommand(process.env, process.platform);
    const install = ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', ...tools];
    const { status } = spawnSync(command, [...args, ...install], { cwd, shell, stdio: 'inherit' });
    if (status !== 0) throw new Error(`npm could not install ${tools.join(' and ')} into ${cwd}`);
    writeFileSync(stamp, tools.join());
  }
  return import(pathToFileURL(createRequire(stamp).resolve('typedoc')).href);
}

async function writeCliReference() {
  const { commands } = await import(pathToFileURL(builtPath('src/cli/commands.ts')).href);
  const sections = ['# CLI reference', '`quorate help COMMAND` prints the same text.'];
  for (const [name, load] of Object.entries(commands)) {
    sections.push(`## quorate ${name}`, `\`\`\`text\n${(await load()).usage}\n\`\`\``);
  }
  const path = join(cache, 'cli.md');
  writeFileSync(path, sections.join('\n\n'));
  return path;
}

/**
 * The Markdown files that a page links to, in order.
 * @param {string} page
 */
function linkedPages(page) {
  const text = readFileSync(page, 'utf8');
  // In the README, start at the Documentation table, which lists the guides in reading order.
  const links = text.slice(text.indexOf('\n## Documentation') + 1).matchAll(/\]\(([\w./-]+\.md)/g);
  return Array.from(links, ([, path = '']) => resolve(page, '..', path));
}

/** @param {string} page */
function sectionOf(page) {
  const folders = relative(root, page).split(sep).slice(0, -1);
  const [folder] = folders;
  if (folder === 'examples' || folder === 'systems') return 'Examples';
  if (folder === '.cache') return 'Command line';
  return manualSections.find((name) => name.toLowerCase() === folders.at(-1)) ?? 'Project';
}

await setUpOrExit();
const { Application, TSConfigReader } = await loadTypeDoc();

const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
const entryPoints = Object.values(exports).flatMap(({ types }) => (types ? join(root, types) : []));
const tsconfig = join(cache, 'tsconfig.json');
// TypeScript 6 does not know the target and libraries that tsconfig.json names.
const compilerOptions = { target: 'ESNext', module: 'NodeNext', strict: true, types: ['node'] };
writeFileSync(tsconfig, JSON.stringify({ compilerOptions, files: entryPoints }));

const readme = join(root, 'README.md');
const pages = new Set([...linkedPages(readme), join(root, 'examples', 'README.md')]);
for (const page of pages) for (const linked of linkedPages(page)) pages.add(linked);
pages.delete(readme);
const documents = [...pages, await writeCliReference()];

/** @param {string} path */
const asGlob = (path) => path.replaceAll('\\', '/');
const app = await Application.bootstrap(
  {
    name: 'Quorate',
    tsconfig,
    readme,
    entryPoints: entryPoints.map(asGlob),
    projectDocuments: documents.map(asGlob),
    customCss: join(root, 'scripts', 'docs.css'),
    headings: { readme: false },
    navigation: { includeGroups: true, includeFolders: false },
    groupOrder: [...manualSections, 'Modules', 'Command line', 'Functions', '*'],
    sortEntryPoints: false,
    searchInComments: true,
    searchInDocuments: true,
    highlightLanguages: ['ts', 'js', 'json', 'sh', 'ini', 'yaml'],
    disableSources: true,
    excludeExternals: true,
    excludeProtected: true,
    // The build has already type-checked the source.
    skipErrorChecking: true,
  },
  [new TSConfigReader()],
);
/** @param {{ project: Awaited<ReturnType<typeof app.convert>> }} context */
function labelPages({ project }) {
  for (const module of project.children) {
    module.name = module.name === 'index' ? 'quorate' : `quorate/${module.name}`;
  }
  for (const [at, document] of project.documents.entries()) {
    document.name = /^# (.*)/.exec(document.content[0].text)?.[1] ?? document.name;
    document.frontmatter.group = sectionOf(documents[at] ?? '');
    document.relevanceBoost = 5;
    // TypeDoc leaves code spans out of a heading's anchor, and GitHub does not.
    let line = '';
    for (const part of document.content) {
      if (/^#+ /.test(line)) part.text = part.text.replaceAll('`', '');
      line = `${line}${part.text}`.split('\n').at(-1) ?? '';
    }
  }
}
app.converter.on('resolveBegin', labelPages);
const project = await app.convert();
if (project === undefined) process.exit(1);

const site = join(cache, 'site');
await app.generateDocs(project, site);
if (app.logger.hasErrors()) process.exit(1);
console.log(`Open ${pathToFileURL(join(site, 'index.html'))}`);
