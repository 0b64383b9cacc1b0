import { readFileSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { FEATURES, PAST_FEATURES, requireFeature, supports } from '../../src/base/index.ts';
import { NODE_METHODS } from '../../src/cluster/protocol.ts';
import { COMMANDS } from '../../src/registry/commands.ts';
import { LATEST_LEVEL, versionOf } from '../../src/registry/levels.ts';

const PAGE = 'docs/reference/feature-levels.md';

it('supports a feature from its level on', () => {
  expect([7, 8, 9].map((level) => supports(level, 'conditionalClose'))).toEqual([false, true, true]);
});

it('refuses a feature below its level, with the remedy', () => {
  requireFeature(8, 'conditionalClose', 'a conditional close');
  expect(() => requireFeature(7, 'conditionalClose', 'a conditional close')).toThrow(
    expect.objectContaining({
      code: 'conflict',
      message: 'a conditional close needs feature level 8, and the cluster is at 7',
      hint: expect.stringContaining('cluster upgrade --finish'),
    }),
  );
});

it('has no feature that a cluster cannot reach', () => {
  expect(Math.max(...Object.values(FEATURES))).toBeLessThanOrEqual(LATEST_LEVEL);
});

it('lists every feature, command and method under its level in the manual', () => {
  const source = ['features', 'past-features'].map((name) => readFileSync(`src/base/${name}.ts`, 'utf8')).join('');
  const entries = [...source.matchAll(/\/\*\* (.*)\. \*\/\n {2}(\w+): \d/g)];
  const descriptions = new Map(entries.map(([, description, name]) => [name, description]));
  expect([...descriptions.keys()]).toEqual(Object.keys({ ...FEATURES, ...PAST_FEATURES }));

  const sectionsOf = (table: Record<string, number>, heading: string) =>
    [...Map.groupBy(Object.entries(table), ([, level]) => level)].flatMap(([level, features]) => {
      const list = (title: string, definitions: Record<string, { readonly level?: number }>) => {
        const names = Object.keys(definitions).filter((name) => definitions[name]!.level === level);
        return names.length === 0 ? [] : ['', `${title}: \`${names.sort().join('`, `')}\`.`];
      };
      return [
        `\n${heading} Level ${level}\n\nFirst version: ${versionOf(level)}.\n\n| Feature | Adds |\n|---|---|`,
        ...features.map(([name]) => `| \`${name}\` | ${descriptions.get(name)} |`),
        ...list('Registry commands', COMMANDS),
        ...list('RPC methods', NODE_METHODS),
      ];
    });
  const text = [
    '# Feature levels\n',
    'A cluster uses a feature once it has reached its level. `archipelago cluster upgrade` shows the level, and',
    '[Upgrading](../guides/upgrading.md) explains how to raise it. This page is generated from `src/base/features.ts` and',
    '`src/base/past-features.ts`.',
    ...sectionsOf(FEATURES, '##'),
    '\n## Levels in stored data\n',
    'Every serving cluster has the features below. They matter only for a Raft log, which is replayed by the rules of its',
    `time, and for backups. Level 1 is that of version ${versionOf(1)}. Level 2 (${versionOf(2)}) adds the level itself.`,
    ...sectionsOf(PAST_FEATURES, '###'),
  ].join('\n');
  // To regenerate the page: UPDATE_DOCS=1 npm test -- base/features
  if (process.env['UPDATE_DOCS']) writeFileSync(PAGE, `${text}\n`);
  expect(readFileSync(PAGE, 'utf8')).toBe(`${text}\n`);
});
