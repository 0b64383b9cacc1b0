/** The manual names only commands and options that exist, and a test runs each command block of its guides. */
import { globSync, readFileSync } from 'node:fs';
import type { Command } from 'commander';
import { describe, expect, it } from 'vitest';
import { parseBlocks, readPage } from '../../chaos/fixtures/manual.ts';
import { makeProgram } from '../../src/gateway/cli/program.ts';
import { CLAIMS, claimOf } from './claims.ts';

const PROGRAM = await makeProgram({} as never, {} as never, '0.0.0');
/** `archipelago` where a shell expects a program, and its arguments. Elsewhere the word is a user, a group or a path. */
const INVOCATION = /(?<=(?:^|[|(;&]|\bnpx|\bsudo|\bdo|\bssh \S+|\b[A-Z_]+=\S+) *)\barchipelago ([^|;&#()\n]*)/gm;

const childOf = (command: Command, name?: string) =>
  command.commands.find((child) => child.name() === name || child.aliases().includes(name ?? ''));

/** The commands in `sh` blocks and in inline code, where the program's name is often left out. */
function commandLinesOf(markdown: string): string[] {
  const scripts = parseBlocks(markdown).flatMap(({ language, text }) => (language === 'sh' ? [text] : []));
  const spans = Array.from(markdown.replaceAll(/```.*?```/gs, '').matchAll(/`([^`]+)`/g), ([, code = '']) => {
    const words = code.split(/\s+/);
    return [...(childOf(PROGRAM, words[0]) ? ['archipelago'] : []), ...words].join(' ');
  });
  const code = [...scripts, ...spans].join('\n').replaceAll('\\\n', ' ');
  return Array.from(code.matchAll(INVOCATION), ([, line = '']) => line.trim());
}

function exists(line: string): boolean {
  let command = PROGRAM;
  for (const word of line.split(/ +/)) {
    const [flag] = /^--?[a-z][a-z\d-]*/.exec(word) ?? [];
    if (flag !== undefined) {
      const options = [...command.options, ...PROGRAM.options];
      if (flag !== '--help' && !options.some(({ long, short }) => flag === long || flag === short)) return false;
    } else if (command.commands.length > 0) {
      const isName = /^[a-z][a-z\d-]*$/.test(word);
      // `share PATH` is short for `share set PATH`.
      const child = childOf(command, isName ? word : 'set');
      if (child === undefined) return !isName;
      command = child;
    }
  }
  return true;
}

const unknownIn = (markdown: string) => commandLinesOf(markdown).filter((line) => !exists(line));

describe('the commands and options in the manual', () => {
  it('exist', () => {
    const pages = globSync(['README.md', 'docs/{getting-started,guides,reference}/*.md']);
    expect(pages.flatMap((page) => unknownIn(readPage(page)).map((line) => `${page}: ${line}`))).toEqual([]);
  });

  it.each([
    'Run `archipelago volumes ls`.',
    'Run `volume\ndelete disk1`.',
    'Run `share PATH --everyone`.',
    '```sh\nnpx archipelago volume ls \\\n  --size 1G\n```',
    '  ```sh\n  nbdinfo --size "$(archipelago volume uri disk1 --tls)"\n  ```',
  ])('are checked in %j', (markdown) => {
    expect(unknownIn(markdown)).toHaveLength(1);
  });
});

describe.each(globSync('docs/{getting-started,guides}/*.md'))('%s', (page) => {
  const blocks = parseBlocks(readPage(page));
  const scripts = blocks.filter(({ language }) => language === 'sh');

  it('has no block that could hide commands under another language', () => {
    expect(blocks.filter(({ language }) => ['', 'bash', 'shell', 'console'].includes(language))).toEqual([]);
  });

  it('has a claim for each command block, and a block for each claim', () => {
    expect(scripts.filter((block) => claimOf(page, block) === undefined)).toEqual([]);
    const keys = new Set(scripts.map((block) => claimOf(page, block)?.key));
    expect(keys).toEqual(new Set(Object.keys(CLAIMS[page] ?? {})));
  });

  it('is claimed only by tests that name the section or the page', () => {
    const unfounded = Object.entries(CLAIMS[page] ?? {}).filter(
      ([key, claim]) =>
        'test' in claim && !readFileSync(`test/${claim.test}`, 'utf8').includes(key === '*' ? page : key),
    );
    expect(unfounded).toEqual([]);
  });
});
