/** Checks the relative links and anchors of every Markdown file. */
import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, it } from 'vitest';
import { readProject } from '../tidy/project.ts';

const root = fileURLToPath(new URL('../..', import.meta.url));
const pages = new Map([...readProject(root, []).files].filter(([path]) => path.endsWith('.md')));

const withoutCode = (text: string): string => text.replace(/^ *```.*?^ *```/gms, '');

/** The anchors that GitHub gives the headings. */
function anchorsOf(text: string): string[] {
  return Array.from(withoutCode(text).matchAll(/^#+ (.*)/gm), ([, title = '']) =>
    title
      .toLowerCase()
      .replace(/[^\p{L}\p{N} _-]/gu, '')
      .replaceAll(' ', '-'),
  );
}

function brokenLinks(page: string, text: string): string[] {
  const links = withoutCode(text).matchAll(/\]\((?!https?:)([^)]+)\)/g);
  return Array.from(links, ([, link = '']) => link).filter((link) => {
    const [path, anchor] = link.split('#');
    const target = path ? posix.join(page, '..', path) : page;
    if (anchor === undefined) return !existsSync(join(root, target));
    return !anchorsOf(pages.get(target) ?? '').includes(anchor);
  });
}

it('the Markdown files have no broken relative links', () => {
  const broken = [...pages].flatMap(([page, text]) =>
    brokenLinks(page, text).map((link) => `${page}: ${link}`),
  );
  expect(broken).toEqual([]);
});

it('the link checker detects a missing file or anchor', () => {
  const text = '[a](gone.md) [b](#gone) [c](../README.md#limits)';
  expect(brokenLinks('docs/keys.md', text)).toEqual(['gone.md', '#gone']);
});

it('links every guide from the README', () => {
  const guides = [...pages.keys()].filter((path) => path.startsWith('docs/'));
  expect(guides.filter((path) => !pages.get('README.md')!.includes(`(${path})`))).toEqual([]);
});
