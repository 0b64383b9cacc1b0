/** Checks the links between pages, including their anchors, and the pages that source files name. */
import { existsSync, globSync, readFileSync, statSync } from 'node:fs';
import { dirname, join, normalize } from 'node:path';
import { expect, it } from 'vitest';
import { anchorOf } from './anchors.ts';

const PAGES = globSync(['*.md', 'docs/**/*.md']);
const SOURCES = globSync(['{src,bin,scripts,bench,chaos,debian,deploy,systemd}/**', 'test/**/*.ts', '{.,docs}/*.yml']);

function anchorsOf(page: string): string[] {
  const headings = readFileSync(page, 'utf8').matchAll(/^#+ (.+)$/gm);
  return Array.from(headings, ([, heading = '']) => anchorOf(heading));
}

function resolves(target: string, anchor: string | undefined): boolean {
  return existsSync(target) && (anchor === undefined || !target.endsWith('.md') || anchorsOf(target).includes(anchor));
}

it('every link between pages resolves', () => {
  const broken = PAGES.flatMap((page) => {
    const links = Array.from(readFileSync(page, 'utf8').matchAll(/\]\(([^)\s:]+)\)/g), ([, link = '']) => link);
    return links
      .filter((link) => {
        const [path, anchor] = link.split('#');
        return !resolves(path ? normalize(join(dirname(page), path)) : page, anchor);
      })
      .map((link) => `${page}: ${link}`);
  });
  expect(broken).toEqual([]);
});

it('every page that a message, a comment or a test names exists', () => {
  const mentions = SOURCES.filter((file) => statSync(file).isFile()).flatMap((file) => {
    const matches = readFileSync(file, 'latin1').matchAll(/\b(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g);
    return Array.from(matches, ([, page = '', anchor]) => ({ file, page, anchor }));
  });
  expect(mentions).not.toEqual([]);
  expect(mentions.filter(({ page, anchor }) => !resolves(page, anchor))).toEqual([]);
});
