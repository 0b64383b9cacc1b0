/** Every serving cluster has feature level 7, so the user pages name lower levels and versions only for stored data. */
import { globSync, readFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { anchorOf } from './anchors.ts';

const PAGES = globSync(['README.md', 'docs/README.md', 'docs/{getting-started,guides,reference}/*.md']);

/** Whole pages, and sections with their subsections. */
const EXEMPT = [
  // Stored data
  'docs/reference/formats.md',
  'docs/reference/backup-format.md',
  'docs/reference/feature-levels.md',
  'docs/reference/objects.md#objects-of-earlier-releases',
  'docs/reference/restores.md#backups-of-earlier-releases',
  'docs/reference/stores.md#stores-of-earlier-releases',
  'docs/reference/volumes.md#volumes-of-earlier-releases',
  // The way to the floor, and staying there
  'docs/guides/upgrading.md',
  'docs/reference/hosts.md#package-upgrades',
  'docs/reference/cli.md#node-start',
  'docs/reference/cli.md#up',
  // The version with which a figure was measured
  'docs/reference/performance.md',
];

const OLD_LEVEL = /\blevels?\s+[1-7]\b/gi;
/** Without its third number, a version needs a word that distinguishes it from a fraction. */
const OLD_VERSION = /(?<![\d.])0\.[1-6]\.[\dx]+(?!\.?\d)|\b(?:version|release)s?\s+0\.[1-6](?!\.?\d)/gi;

interface Mention {
  text: string;
  /** The page, and each section that contains the mention. */
  places: string[];
}

function findMentions(page: string, markdown: string): Mention[] {
  const headings: string[] = [];
  // A comment in a code block is no heading.
  const escaped = markdown.replaceAll(/^ *```.*?```/gms, (block) => block.replaceAll(/^#/gm, ' #'));
  return escaped.split(/^(?=#+ )/m).flatMap((section) => {
    const [, marks = '#', title = ''] = /^(#+) (.+)/.exec(section) ?? [];
    headings.length = marks.length - 1;
    headings.push(anchorOf(title));
    const places = [page, ...headings.flatMap((heading) => `${page}#${heading}`)];
    const matches = [...section.matchAll(OLD_LEVEL), ...section.matchAll(OLD_VERSION)];
    return matches.map(([text]) => ({ text, places }));
  });
}

describe('the user pages', () => {
  const mentions = PAGES.flatMap((page) => findMentions(page, readFileSync(page, 'utf8')));

  it('name no level up to 7 and no version before 0.7.0 outside the exempt places', () => {
    const misplaced = mentions.filter(({ places }) => !places.some((place) => EXEMPT.includes(place)));
    expect(misplaced.map(({ text, places }) => `${places.at(-1)}: ${text}`)).toEqual([]);
  });

  it('need every exemption', () => {
    expect(EXEMPT.filter((place) => !mentions.some(({ places }) => places.includes(place)))).toEqual([]);
  });
});

describe('findMentions', () => {
  it.each(['It needs feature level\n7.', 'Level 3 adds it', 'before 0.6.0.', 'Version 0.5 lacks it', 'in 0.4.x'])(
    'finds %j',
    (text) => expect(findMentions('page', text)).toHaveLength(1),
  );

  it.each(['level 8', 'Version 0.7.0', '10.0.0.1', '10.0.4.1', 'Ganeti 3.0.2', '0.5 s', 'kamaki 0.17', '10 levels'])(
    'ignores %j',
    (text) => expect(findMentions('page', text)).toEqual([]),
  );

  it('ends a section at the next heading of its rank, and not at a comment', () => {
    const markdown = '# T\n## A\n```sh\n# comment\n```\n### B\nlevel 3\n## C\nlevel 4\n';
    expect(findMentions('page', markdown).map(({ places }) => places)).toEqual([
      ['page', 'page#t', 'page#a', 'page#b'],
      ['page', 'page#t', 'page#c'],
    ]);
  });
});
