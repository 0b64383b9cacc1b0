/** A restore into a clone whose source has a block that fails to read. */
import { expect, it } from 'vitest';
import { MemoryFiles } from '../../../chaos/fixtures/memory-target.ts';
import type { JobContext } from '../../../src/backup/session.ts';
import { HiddenVolume } from '../../../src/backup/volumes/hidden-volume.ts';
import { requireManifest } from '../../../src/backup/volumes/reading.ts';
import { ArchipelagoError } from '../../../src/base/index.ts';
import { IO_READ } from '../../../src/volume/device.ts';
import { RamVolume } from '../../gateway/nbd/ram-device.ts';
import { serve } from '../../gateway/nbd/support.ts';
import { backUp, contextOf, imageOf } from '../support.ts';

const CHUNK = 64 * 1024;

it.each([2, 0])('overwrites the damage with the data of the backup (%i)', async (pattern) => {
  const image = imageOf(1, pattern, 3);
  const target = new MemoryFiles().connect();
  const manifest = await requireManifest(target, await backUp(target, image));
  const { directory, uri } = await serve({});
  const clone = new RamVolume(image.length);
  directory.volumes.set('clone', clone);
  const carryOut = clone.carryOut.bind(clone);
  clone.carryOut = (io) =>
    io.kind === IO_READ && io.offset === CHUNK ? new ArchipelagoError('io-error', 'damaged') : carryOut(io);
  const hidden = new HiddenVolume({ id: '1', uri: uri('clone') }, null, contextOf(target) as JobContext);
  await hidden.fill(await requireManifest(target, await backUp(target, imageOf(1, 9, 3))), false);
  await hidden.disconnect();

  const scanning = new HiddenVolume({ id: '1', uri: uri('clone') }, new Map(), contextOf(target) as JobContext);
  await scanning.fill(manifest, false).finally(() => scanning.disconnect());
  expect(image.equals(clone.bytes)).toBe(true);
});
