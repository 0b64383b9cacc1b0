/** How the `file` store copes with a file server. `test/nfs` has the tests with a real one. */
import { readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { hex16 } from '../../../src/base/index.ts';
import { fenceCopyPath, objectPath } from '../../../src/blocker/file/layout.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { onServer } from '../../../src/blocker/file/system/shared-files.ts';
import {
  changeProbeFiles,
  type FileStoreOptions,
  type NodeStore,
  startCoherenceProbe,
} from '../../../src/blocker/index.ts';
import {
  done,
  epochOf,
  expectBytes,
  expectCode,
  generationOf,
  owner,
  pattern,
  readOf,
  volumeId,
} from '../../contract/store-support.ts';
import { systemError } from '../../support/system-errors.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const [VOLUME, GENERATION, PAGE] = [volumeId(1), generationOf(1), pattern(1, 4096)];
const stores: NodeStore[] = [];
let directory: string;

beforeEach(() => {
  directory = freshDirectory();
});

afterEach(async () => {
  vi.restoreAllMocks();
  for (const store of stores.splice(0)) await store.close();
  removeDirectory(directory);
});

async function open(options: Partial<FileStoreOptions> = {}): Promise<NodeStore> {
  const store = await openFiles(directory, { bootId: `host${stores.length}`, sharedDirectory: true, ...options });
  stores.push(store);
  return store;
}

it('makes no synchronous call on the event loop', async () => {
  const names = Object.keys(systemFiles).filter((name) => name.endsWith('Sync')) as 'openSync'[];
  const spies = names.map((name) => vi.spyOn(systemFiles, name));
  const store = await open({ usesLogThread: true });
  for (const epoch of [1, 2]) {
    const volume = await owner(store, 1, epoch, false);
    const object = volume.object(GENERATION, 0);
    if (epoch === 1) await done((waiter) => object.create(0, new Uint8Array(), waiter));
    await done((waiter) => object.write(0, PAGE, waiter));
    await done((waiter) => object.fence(waiter));
    await readOf(store.immutableObject(GENERATION, 0), 0, 512);
    await done((waiter) => volume.object(GENERATION, 1).remove(waiter));
    await done((waiter) => volume.appendJournal(0, 0, PAGE, waiter));
    await volume.writePage(GENERATION, epoch, PAGE);
    await volume.writeHeader(PAGE);
    await volume.sync();
  }
  await store.sealLog(VOLUME, epochOf(3));
  expectBytes((await store.readHeader(VOLUME))!, PAGE);
  expect([await store.readLog(VOLUME), await store.meter?.peekLog(VOLUME)]).toMatchObject([{ epoch: 2 }, { epoch: 2 }]);
  await store.removeLog(VOLUME);
  expect(await store.readLog(VOLUME)).toBeNull();
  expect(names.filter((_, index) => spies[index]!.mock.calls.length > 0)).toEqual([]);
});

it.each([
  { clean: true, hasChecked: true },
  { clean: true, hasChecked: false },
  { clean: false, hasChecked: true },
  { clean: false, hasChecked: false },
])('a superseded owner opens no object: %o', async ({ clean, hasChecked }) => {
  const [here, there] = [await open(), await open()];
  for (const index of [0, 1]) await here.writeBlock(GENERATION, index, PAGE);
  const volume = await owner(here);
  if (hasChecked) await readOf(volume.object(GENERATION, 0), 0, 512);
  await owner(there, 1, 2, clean);
  await expectCode(readOf(volume.object(GENERATION, 1), 0, 512), 'stale-epoch');
});

it('opens an object again after a stale handle, unless its owner is superseded', async () => {
  const read = vi.fn(systemFiles.read);
  const goStale = () => read.mockImplementationOnce((...args) => args[5](systemError('ESTALE'), 0));
  const opens = vi.fn(systemFiles.open);
  const object = (await owner(await open({ files: onServer({ ...systemFiles, read, open: opens }) }))).object(
    GENERATION,
    0,
  );
  await done((waiter) => object.create(0, PAGE, waiter));
  opens.mockClear();
  goStale();
  await expectCode(readOf(object, 0, 4096), 'io-error');
  expectBytes(await readOf(object, 0, 4096), PAGE);
  expect(opens.mock.calls.filter(([path]) => path.includes('/blocks/'))).toHaveLength(1);
  await owner(await open(), 1, 2, false);
  goStale();
  await expectCode(readOf(object, 0, 4096), 'stale-epoch');
});

it('finds the header of a host that was lost between the two steps of an NFS rename', async () => {
  const store = await open();
  const log = `${directory}/volumes/${hex16(1)}/${hex16(1)}`;
  const volume = await owner(store);
  writeFileSync(`${log}/header.new`, 'torn');
  expect(await store.readHeader(VOLUME)).toBeNull();
  await volume.writeHeader(pattern(2, 512));
  writeFileSync(`${log}/header.new`, PAGE);
  renameSync(`${log}/header`, `${log}/.nfs0001`);
  expectBytes((await store.takeOver(VOLUME, epochOf(2), false)).header!, PAGE);
});

it('reads a write that was in flight while a stale handle was replaced', async () => {
  const [read, write] = [vi.fn(systemFiles.read), vi.fn(systemFiles.write)];
  const volume = await owner(await open({ files: onServer({ ...systemFiles, read, write }) }));
  const object = volume.object(GENERATION, 0);
  await done((waiter) => object.create(0, PAGE, waiter));
  const resume = Promise.withResolvers<void>();
  write.mockImplementationOnce((...args) => void resume.promise.then(() => systemFiles.write(...args)));
  const written = done((waiter) => object.write(4096, PAGE, waiter));
  read.mockImplementationOnce((...args) => args[5](systemError('ESTALE'), 0));
  await expectCode(readOf(object, 0, 4096), 'io-error');
  await readOf(object, 0, 4096).finally(resume.resolve);
  await written;
  expectBytes(await readOf(object, 4096, 4096), PAGE);
});

describe('a takeover from a host that was lost during a fence', () => {
  async function readAfter(copy: Uint8Array, change: (object: string) => void): Promise<Uint8Array> {
    const store = await open();
    await store.writeBlock(GENERATION, 26, PAGE);
    await (await owner(store)).sync();
    writeFileSync(fenceCopyPath(`${directory}/volumes/${hex16(1)}/${hex16(1)}`, GENERATION, 26), copy);
    change(objectPath(directory, GENERATION, 26));
    return readOf((await owner(await open(), 1, 2, false)).object(GENERATION, 26), 0, 4096);
  }

  it('completes a rename that NFS has left half done', async () => {
    expectBytes(await readAfter(PAGE, (object) => renameSync(object, `${dirname(object)}/.nfs0001`)), PAGE);
  });

  it('replaces no object with a partial copy', async () => {
    const addOther = (object: string) => writeFileSync(`${dirname(object)}/.nfs0001`, '');
    expectBytes(await readAfter(PAGE.subarray(0, 512), addOther), PAGE);
  });

  it('hides no lost object with a partial copy', async () => {
    await expectCode(readAfter(PAGE.subarray(0, 512), rmSync), 'not-found');
  });
});

describe('the coherence probe', () => {
  async function staleWith(calls: Partial<FileSystem['promises']>): Promise<string[]> {
    const files = { ...systemFiles, promises: { ...systemFiles.promises, ...calls } };
    const probe = await startCoherenceProbe(directory, 'id', files);
    for (const id of probe.ids) await changeProbeFiles(directory, id);
    return probe.verify().finally(() => expect(readdirSync(directory)).toEqual([]));
  }

  it('finds cached names although a listing would refresh them', async () => {
    const lookups = new Map<string, Promise<{ blocks: number }>>();
    const stat = (path: string) => {
      if (!lookups.has(dirname(path))) lookups.set(dirname(path), systemFiles.promises.stat(path));
      return lookups.get(dirname(path))!;
    };
    const readdir = (path: string) => {
      lookups.delete(path);
      return systemFiles.promises.readdir(path);
    };
    expect(await staleWith({ stat, readdir })).toEqual(['names']);
  });

  it('takes no error for a pass', async () => {
    const failing = (name: 'ESTALE' | 'EIO') => ({
      readFile: vi.fn().mockResolvedValueOnce(Buffer.alloc(0)).mockRejectedValue(systemError(name)),
    });
    expect(await staleWith(failing('ESTALE'))).toEqual(['files that replace others']);
    await expectCode(staleWith(failing('EIO')), 'io-error');
  });
});
