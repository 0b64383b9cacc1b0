import { expect, it } from 'vitest';
import { readCatalog } from '../../../src/backup/site/catalog.ts';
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
