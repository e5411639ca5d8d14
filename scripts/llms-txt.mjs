/** Generates llms.txt, an index of the manual for coding assistants, from the README and the pages' titles. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from './set-up/root.mjs';

/** @param {string} path */
const read = (path) => readFileSync(join(root, path), 'utf8').replaceAll('\r\n', '\n');

/** @param {string} text @param {string} heading */
function sectionOf(text, heading) {
  const section = text.split(/^## /m).find((each) => each.startsWith(`${heading}\n`));
  if (section === undefined) throw new Error(`README.md has no section "${heading}"`);
  return section.slice(heading.length).trim();
}

/** A page with its title, and the headings that say what it answers. @param {string} path */
function entryOf(path) {
  const prose = read(path).replace(/^```.*?^```/gms, '');
  const title = /^# (.*)/m.exec(prose)?.[1];
  const headings = path.startsWith('docs/') ? [...prose.matchAll(/^## (.*)/gm)] : [];
  const topics = headings.map(([, heading]) => heading).join('; ');
  return `- [${title}](${path})${topics && `: ${topics}`}`;
}

export function llmsText() {
  const readme = read('README.md');
  const [title, summary] = readme.split('\n\n');
  const pages = sectionOf(readme, 'Documentation')
    .split('\n')
    .flatMap((row) => {
      const group = /^\| \*\*(.*?)\*\*/.exec(row)?.[1];
      if (group !== undefined) return [`\n## ${group}\n`];
      return [...row.matchAll(/\]\(([\w./-]+\.md)\)/g)].map(([, path = '']) => entryOf(path));
    });
  const note = 'The paths below are relative to this file, also in the installed package.';
  const head = [title, `> ${summary}`, sectionOf(readme, 'Limits'), note].join('\n\n');
  return `${[head, ...pages].join('\n')}\n`;
}
