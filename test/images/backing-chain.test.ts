import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { ImageTree } from '../../src/images/backing-chain.ts';
import { temporaryDirectory } from '../backup/support.ts';

it('refuses a huge backing file name with a short error', async () => {
  const image = Buffer.alloc(2 ** 20, 'x').fill(0, 0, 512);
  // The version, and the offset and length of the name.
  image.writeUInt32BE(2, 4);
  image.writeUInt32BE(512, 12);
  image.writeUInt32BE(1_000_000, 16);
  const [directory, what] = [temporaryDirectory(), 'disk.qcow2'];
  const path = join(directory, what);
  writeFileSync(path, image);
  for (const allowBacking of [null, directory])
    await expect(ImageTree.of({ what, path, format: 'qcow2' }, allowBacking)).rejects.toThrow(
      allowBacking === null ? /^.{1,400}only the image itself may be read$/ : /^.{1,400}longer than any path$/,
    );
});
