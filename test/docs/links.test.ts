/** Checks the links between pages, including their anchors. */
import { existsSync, globSync, readFileSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { expect, it } from 'vitest';

const PAGES = globSync(['*.md', 'docs/**/*.md']);

/** Derives anchors from headings as GitHub does. */
function anchorsOf(page: string): string[] {
  const headings = readFileSync(page, 'utf8').matchAll(/^#+ (.+)$/gm);
  return Array.from(headings, ([, heading = '']) =>
    heading
      .replaceAll(/\]\([^)]*\)/g, '')
      .toLowerCase()
      .replaceAll(/[^\p{L}\p{N}_\- ]/gu, '')
      .replaceAll(' ', '-'),
  );
}

it('every link between pages resolves', () => {
  const broken = PAGES.flatMap((page) => {
    const links = Array.from(readFileSync(page, 'utf8').matchAll(/\]\(([^)\s:]+)\)/g), ([, link = '']) => link);
    return links
      .filter((link) => {
        const [path, anchor] = link.split('#');
        const target = path ? normalize(join(dirname(page), path)) : page;
        return (
          !existsSync(target) || (anchor !== undefined && target.endsWith('.md') && !anchorsOf(target).includes(anchor))
        );
      })
      .map((link) => `${page}: ${link}`);
  });
  expect(broken).toEqual([]);
});
