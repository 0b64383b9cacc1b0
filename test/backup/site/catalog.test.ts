import { expect, it } from 'vitest';
import { readCatalog } from '../../../src/backup/site/catalog.ts';
import { readLatestCatalog, scheduleKeyOf } from '../../../src/backup/standby-marks.ts';
import { siteTarget, volume } from './support.ts';

it.each([
  [1, 0],
  [200, 1],
])('stores the catalog of %i selected volumes in %i chunks', async (length, chunks) => {
  const { begin, files, context } = siteTarget();
  const volumes = Array.from({ length }, (_, place) => volume(place + 1));
  const id = await begin(1, { volumes }, { isWholeSite: false });
  expect([...files.files.keys()].filter((key) => key.startsWith('chunks/'))).toHaveLength(chunks);
  expect((await readCatalog(id, context)).volumes).toEqual(volumes);
});

it.each([
  [undefined, false],
  [6, false],
  [7, true],
])('marks a catalog of level %s as the latest one of its schedule: %s', async (level, isMarked) => {
  const { begin, context } = siteTarget();
  const id = await begin(1, { level });
  expect(await readLatestCatalog(context.target, scheduleKeyOf('c', 'nightly'))).toBe(isMarked ? id : null);
});
