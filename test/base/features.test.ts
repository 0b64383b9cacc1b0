import { readFileSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { FEATURES, requireFeature, supports } from '../../src/base/index.ts';
import { NODE_METHODS } from '../../src/cluster/protocol.ts';
import { COMMANDS } from '../../src/registry/commands.ts';
import { LATEST_LEVEL, versionOf } from '../../src/registry/levels.ts';

const PAGE = 'docs/reference/feature-levels.md';

it('supports a feature from its level on', () => {
  expect([3, 4, 5].map((level) => supports(level, 'trash'))).toEqual([false, true, true]);
});

it('refuses a feature below its level, with the remedy', () => {
  requireFeature(4, 'scrub', 'a scrub');
  expect(() => requireFeature(3, 'scrub', 'a scrub')).toThrow(
    expect.objectContaining({
      code: 'conflict',
      message: 'a scrub needs feature level 4, and the cluster is at 3',
      hint: expect.stringContaining('cluster upgrade --finish'),
    }),
  );
});

it('has no feature that a cluster cannot reach', () => {
  expect(Math.max(...Object.values(FEATURES))).toBeLessThanOrEqual(LATEST_LEVEL);
});

it('lists every feature, command and method under its level in the manual', () => {
  const entries = [...readFileSync('src/base/features.ts', 'utf8').matchAll(/\/\*\* (.*)\. \*\/\n {2}(\w+): \d/g)];
  const descriptions = new Map(entries.map(([, description, name]) => [name, description]));
  expect([...descriptions.keys()]).toEqual(Object.keys(FEATURES));

  const sections = [...Map.groupBy(Object.entries(FEATURES), ([, level]) => level)].flatMap(([level, features]) => {
    const list = (title: string, definitions: Record<string, { readonly level?: number }>) => {
      const names = Object.keys(definitions).filter((name) => definitions[name]!.level === level);
      return names.length === 0 ? [] : ['', `${title}: \`${names.sort().join('`, `')}\`.`];
    };
    return [
      `\n## Level ${level}\n\nFirst version: ${versionOf(level)}.\n\n| Feature | Adds |\n|---|---|`,
      ...features.map(([name]) => `| \`${name}\` | ${descriptions.get(name)} |`),
      ...list('Registry commands', COMMANDS),
      ...list('RPC methods', NODE_METHODS),
    ];
  });
  const text = [
    '# Feature levels\n',
    'A cluster uses a feature once it has reached its level. `archipelago cluster upgrade` shows the level, and',
    '[Upgrading](../guides/upgrading.md) explains how to raise it. This page is generated from `src/base/features.ts`.\n',
    `Level 1 is that of version ${versionOf(1)}. Level 2 (${versionOf(2)}) adds the level itself, and refuses older nodes.`,
    ...sections,
  ].join('\n');
  // To regenerate the page: UPDATE_DOCS=1 npm test -- base/features
  if (process.env['UPDATE_DOCS']) writeFileSync(PAGE, `${text}\n`);
  expect(readFileSync(PAGE, 'utf8')).toBe(`${text}\n`);
});
