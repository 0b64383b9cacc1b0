/** Journal appends that report an error although the `file` store has their whole frame. */
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { BLOCK, Io, openMap, SECTOR, serve, share } from '../../../chaos/fixtures/served-volume.ts';
import { ArchipelagoError, type Epoch, type ErrorCode } from '../../../src/base/index.ts';
import { systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { type BlockStore, storeCall } from '../../../src/blocker/index.ts';
import { IO_READ, IO_WRITE } from '../../../src/volume/device.ts';
import type { ServedVolume } from '../../../src/volume/serving/served-volume.ts';
import { freshDirectory, openFiles, removeDirectory } from '../../blocker/support.ts';

function run(served: ServedVolume, io: Io): Promise<Io> {
  return new Promise((resolve) => {
    io.onDone = () => resolve(io);
    served.submit(io);
  });
}

/** The next append is written, and fails once `meanwhile` has run. */
function failNextAppend({ map: { store } }: ServedVolume, code: ErrorCode, meanwhile?: () => Promise<void>): void {
  const append = store.appendJournal.bind(store);
  store.appendJournal = (segment, position, bytes, waiter) => {
    store.appendJournal = append;
    void storeCall((written) => append(segment, position, bytes, written))
      .then(meanwhile)
      .then(() => waiter.storeDone(new ArchipelagoError(code, 'planted')));
    return false;
  };
}

describe.each([false, true])('with sharedDirectory = %s', (sharedDirectory) => {
  let directory: string;
  let store: BlockStore;
  let served: ServedVolume;
  let canCreateProbes: boolean;

  beforeEach(async () => {
    directory = freshDirectory();
    canCreateProbes = true;
    const { promises } = systemFiles;
    const writeFile: typeof promises.writeFile = (path, ...rest) =>
      canCreateProbes || !path.includes('/unsealed/')
        ? promises.writeFile(path, ...rest)
        : Promise.reject(Object.assign(new Error('planted'), { code: 'ENOSPC' }));
    const files = { ...systemFiles, promises: { ...promises, writeFile } };
    store = await openFiles(directory, { sharedDirectory, files });
    served = serve(store, await openMap(store, 1));
    await run(served, new Io(IO_WRITE, 0, BLOCK, 1));
    await share(served);
  });

  afterEach(async () => {
    await store.close();
    removeDirectory(directory);
  });

  test.each(['io-error', 'no-space'] as const)('%s erases nothing that a successor may replay', async (code) => {
    const { map } = served;
    // A takeover seals and reads the log before it installs its own, which the previous owner could detect.
    failNextAppend(served, code, async () => {
      await store.sealLog(map.store.volume, (map.store.epoch + 1) as Epoch);
      canCreateProbes = false;
    });
    await run(served, new Io(IO_WRITE, 0, SECTOR, 2));
    await run(served, new Io(IO_WRITE, BLOCK - SECTOR, SECTOR, 3));
    const copied = new Uint8Array(SECTOR);
    const object = store.immutableObject(map.naming, 0);
    await storeCall((waiter) => object.read(SECTOR, copied, waiter));
    object.release();
    expect(new Set(copied), 'flushed data, which the frame locates in this object').toEqual(new Set([1]));
    expect(map.failed).toMatchObject({ code: 'io-error' });
  });

  test('a full store without a successor keeps serving, even if it cannot create a file', async () => {
    canCreateProbes = false;
    failNextAppend(served, 'no-space');
    expect((await run(served, new Io(IO_WRITE, 0, SECTOR, 2))).result).toMatchObject({ code: 'no-space' });
    expect(served.admits).toBe(true);
    expect(new Set((await run(served, new Io(IO_READ, 0, BLOCK))).data)).toEqual(new Set([1]));
    expect((await run(served, new Io(IO_WRITE, 0, SECTOR, 3))).result).toBeNull();
  });
});
