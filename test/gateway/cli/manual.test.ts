/** The command reference matches the command definitions. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { renderManual } from './manual.ts';

const DOCUMENT = join(import.meta.dirname, '../../../docs/reference/cli.md');
const MANUAL = await renderManual();

it('has every command in docs/reference/cli.md', () => {
  // To regenerate the page: UPDATE_DOCS=1 npx vitest run test/gateway/cli/manual.test.ts
  if (process.env['UPDATE_DOCS']) writeFileSync(DOCUMENT, MANUAL);
  expect(readFileSync(DOCUMENT, 'utf8')).toBe(MANUAL);
});

it('lists only the options of most commands as common', () => {
  const [introduction] = MANUAL.split('\n## ');
  expect(introduction!.match(/(?<=^\| `)--[a-z-]+/gm)).toEqual(['--json', '--socket', '--node']);
});
