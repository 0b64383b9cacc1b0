/** Reads the pages of the manual and their code blocks, for the tests that run or check them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';

export interface Block {
  /** The second-level heading above the block; empty in the introduction. */
  readonly section: string;
  /** `sh` marks commands, and `text` what the commands before it print. */
  readonly language: string;
  /** Without the indentation of a list item. */
  readonly text: string;
}

/** Takes the path from the root of the checkout. */
export function readPage(page: string): string {
  return readFileSync(join(import.meta.dirname, '../..', page), 'utf8');
}

export function parseBlocks(markdown: string): Block[] {
  const blocks: Block[] = [];
  let section = '';
  const parts = markdown.matchAll(/^## (.+)$|^( *)```(\w*)\n([\s\S]*?)^\2```$/gm);
  for (const [, heading, indent, language = '', text = ''] of parts) {
    if (heading !== undefined) section = heading;
    else blocks.push({ section, language, text: text.replaceAll(new RegExp(`^${indent}`, 'gm'), '') });
  }
  return blocks;
}

/** The blocks of one language in a page or in one section. There must be one, so that no test runs an empty script. */
export function blocksOf(page: string, language: string, section?: string): string[] {
  const blocks = parseBlocks(readPage(page)).filter(
    (block) => block.language === language && (section === undefined || block.section === section),
  );
  if (blocks.length === 0) throw new Error(`${page} has no ${language} block in '${section ?? 'any section'}'`);
  return blocks.map(({ text }) => text);
}
