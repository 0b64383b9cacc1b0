/** Which sources go on record when a partial block fails the hash of a snapshot. */
import { expect, it } from 'vitest';
import { objectsOfEntries } from '../../../src/mapper/index.ts';
import { BLOCK_BYTES } from '../../../src/objects/core/pieces.ts';
import { MIB, StoreFixture } from '../scrub/store.ts';

const write = (unit: number, text: string) => ({ first: unit, end: unit + 1, text: '\0'.repeat(unit * 4096) + text });

it('names the users of an older source until it is restored, but not the image', async () => {
  const fixture = await StoreFixture.create();
  const image = await fixture.snapshot('image', MIB, BLOCK_BYTES, { 0: 'image' });
  const writes = [write(1, 'monday'), write(2, 'tuesday')];
  const hashed = await fixture.snapshot('hashed', MIB, BLOCK_BYTES, { 0: { base: image.block(0), writes } });
  await fixture.hashesOf({ snapshotMap: hashed });
  const [, older] = (await objectsOfEntries(fixture.store, hashed.root, 0, 1)).flat();
  await fixture.snapshot('later', MIB, BLOCK_BYTES, { 0: { base: older!, writes: [write(2, 'wednesday')] } });
  const names = async () => (await fixture.scrub()).damaged.map(({ name }) => name);

  await fixture.damage(older, write(1, 'damage').text);
  expect(await names()).toEqual(['hashed', 'later']);
  await fixture.damage(older, writes[0]!.text);
  expect(await names()).toEqual([]);
});
