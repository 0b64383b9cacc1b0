/** Keeps the levels up to the floor, and the versions that had them, out of all code but the readers of stored data. */
import { globSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { FEATURES, PAST_FEATURES } from '../src/base/index.ts';
import { openApiDocument } from '../src/gateway/admin/openapi.ts';
import { ROUTES } from '../src/gateway/admin/routes.ts';
import { FLOOR_LEVEL } from '../src/registry/index.ts';

const SOURCES = globSync('src/**/*.{ts,tsx}').filter(
  (path) => !/^src\/(registry\/|base\/(index|past-features)\.ts)/.test(path),
);
const withoutComments = (path: string) => readFileSync(path, 'utf8').replace(/\/\*.*?\*\/|^\s*\/\/[^\n]*/gms, '');
const filesWith = (pattern: RegExp) => SOURCES.filter((path) => pattern.test(withoutComments(path))).sort();

it('`supports` knows only the features above the floor', () => {
  expect(Math.min(...Object.values(FEATURES))).toBeGreaterThan(FLOOR_LEVEL);
  expect(Math.max(...Object.values(PAST_FEATURES))).toBeLessThanOrEqual(FLOOR_LEVEL);
});

it('only the readers of the level of a backup use past features', () => {
  expect(filesWith(/\b(PAST_FEATURES|wasEnabled)\b/)).toEqual([
    'src/backup/site/catalog.ts',
    'src/backup/site/restore.ts',
    'src/services/standby/follower/target-watch.ts',
  ]);
});

it('only the code that raises a cluster to the floor, or refuses an upgrade below it, knows the floor', () => {
  expect(filesWith(/\b(FLOOR_LEVEL|isAtFloor|supportsLevel)\b/)).toEqual([
    'src/cluster/membership/floor.ts',
    'src/cluster/membership/member-operations.ts',
    'src/cluster/membership/membership.ts',
    'src/daemon/floor-check.ts',
    'src/recovery/preparation.ts',
    'src/services/nodes/cluster-status.ts',
    // These two compare the members' versions with the newest level.
    'src/services/nodes/upgrade-facts.ts',
    'src/services/nodes/upgrade.ts',
    'src/setup/kubernetes/level-check.ts',
  ]);
});

it('no API description names a version or a level that every node has', () => {
  const descriptions = JSON.stringify(openApiDocument(ROUTES, 'VERSION')).match(/"(description|summary)":"[^"]*"/g)!;
  expect(
    descriptions.filter((text) =>
      /(since|before|from) (version )?0\.[1-7]\b|(from|needs) (feature )?level [1-7]\b/i.test(text),
    ),
  ).toEqual([]);
});
