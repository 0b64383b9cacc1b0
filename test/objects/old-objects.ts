/** Stores objects as version 0.3.0 did: one run of blocks without checksums, and no version number. */
import { hash } from 'node:crypto';
import type { BlockStore } from '../../src/blocker/index.ts';
import { type ObjectKey, objectKey } from '../../src/objects/core/keys.ts';
import { BLOCK_BYTES } from '../../src/objects/core/pieces.ts';
import type { ObjectCore, ObjectService } from '../../src/objects/index.ts';
import { objectEntry, objectOf } from '../../src/objects/object-codec.ts';

interface Storage {
  readonly core: ObjectCore;
  readonly objects: ObjectService;
  readonly blockStore: BlockStore;
}

/** The container must have no versioning. The blocks begin at the index `first` of a new generation. */
export function putOldObject(
  { core, objects, blockStore }: Storage,
  key: ObjectKey,
  body: Uint8Array,
  { headers = {}, first = 0 } = {},
): Promise<void> {
  return core.data.withGeneration(async (generation) => {
    const count = Math.ceil(body.byteLength / BLOCK_BYTES);
    for (let at = 0; at < count; at++)
      await blockStore.writeBlock(generation, first + at, body.subarray(at * BLOCK_BYTES, (at + 1) * BLOCK_BYTES));
    const blocks = count === 0 ? [] : [{ generation, first, count }];
    const content = { size: body.byteLength, blockBytes: BLOCK_BYTES, blocks, etag: hash('md5', body) };
    const metadata = { contentType: 'application/octet-stream', headers, deleteAt: null };
    const ids = { upload: `old-${generation}`, generation };
    const result = await objects.commit({ ...key, ...ids, ...content, ...metadata, conditions: {} });
    if ('refused' in result) throw new Error(`the commit was refused: ${result.refused}`);
    await objects.steps.run(null, [objectKey(key)], (step) => {
      const { version: _version, firstUpload: _firstUpload, ...record } = objectOf(step.get(objectKey(key)))!;
      step.put(objectEntry(objectKey(key), record));
    });
  });
}
