import { expect, it } from 'vitest';
import { findFolderCycle } from '../scripts/folder-cycles.ts';

const cycleOf = (imports: Record<string, string>) =>
  findFolderCycle(new Map(Object.entries(imports).map(([file, path]) => [file, `import type { T } from '${path}';`])));

it('finds a cycle of folders whose files form none', () => {
  expect(cycleOf({ 's/a/1.ts': '../b/2.ts', 's/b/x/3.ts': '../../c/4.ts', 's/c/5.ts': '../a/y/6.ts' })).toEqual([
    's/a/1.ts imports s/b/2.ts',
    's/b/x/3.ts imports s/c/4.ts',
    's/c/5.ts imports s/a/y/6.ts',
  ]);
});

it('accepts shared dependencies, and imports between a folder and its subfolder', () => {
  expect(cycleOf({ 's/a/1.ts': '../b/2.ts', 's/a/3.ts': '../c/4.ts', 's/b/2.ts': '../c/4.ts' })).toBeNull();
  expect(cycleOf({ 's/1.ts': './a/2.ts', 's/a/2.ts': '../3.ts' })).toBeNull();
});
