/** The script of the format reference, which restores a backup without Archipelago. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { blocksOf } from '../../../chaos/fixtures/manual.ts';
import { run } from '../../../chaos/process/programs.ts';
import { PAGE_BYTES } from '../../../src/backup/layers/format.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support.ts';
import { CHUNK_BYTES, freshData, REGION_BYTES, startSite } from './support.ts';

async function expectRestored({ backUp, files, disk }: ReturnType<typeof startSite>, directory = temporaryDirectory()) {
  const { id } = await backUp();
  for (const [key, content] of files) {
    mkdirSync(dirname(join(directory, key)), { recursive: true });
    writeFileSync(join(directory, key), content);
  }
  const [script] = blocksOf('docs/reference/backup-format.md', 'sh');
  await run('sh', ['-ec', script!.replace('5f3a9c2e81d04b67', id)], { directory });
  expect(readFileSync(join(directory, 'disk.raw')).equals(await disk.read(0, disk.sizeBytes))).toBe(true);
}

requireTools(['zstd'])('the restore script', () => {
  it('restores a plain table, and keeps nothing of an earlier output', async () => {
    const site = startSite(4 * CHUNK_BYTES + 512);
    await site.disk.write(2 * CHUNK_BYTES, freshData(2 * CHUNK_BYTES + 512));
    const directory = temporaryDirectory();
    writeFileSync(join(directory, 'disk.raw'), 'another disk');
    await expectRestored(site, directory);
  });

  it('applies layers, also where the last chunk has become a hole', async () => {
    const site = startSite(REGION_BYTES + 8 * CHUNK_BYTES);
    const { disk } = site;
    const lastChunk = disk.sizeBytes - CHUNK_BYTES;
    for (const start of [0, REGION_BYTES]) await disk.write(start, freshData(8 * CHUNK_BYTES));
    await site.backUp();
    for (const offset of [0, CHUNK_BYTES, REGION_BYTES, lastChunk]) await disk.write(offset, freshData(PAGE_BYTES));
    await disk.zero(3 * PAGE_BYTES, PAGE_BYTES);
    await expectRestored(site);
    await disk.write(CHUNK_BYTES, freshData(CHUNK_BYTES));
    await disk.zero(lastChunk, CHUNK_BYTES);
    await expectRestored(site);
  });
});
