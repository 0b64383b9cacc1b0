/** Fences on NFS, interrupted at each step. `test/nfs` has the delayed requests of a real client. */
import { existsSync, globSync, linkSync, readdirSync, readlinkSync, rmdirSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { objectPath } from '../../../src/blocker/file/layout.ts';
import { pinStore } from '../../../src/blocker/file/pin.ts';
import { openFileStore } from '../../../src/blocker/file/store.ts';
import { type FileSystem, systemFiles } from '../../../src/blocker/file/system/file-system.ts';
import { onServer } from '../../../src/blocker/file/system/shared-files.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { newMap } from '../../../src/mapper/core/new-map.ts';
import { blocksOf } from '../../../src/recovery/log-inspection.ts';
import { done, expectBytes, expectCode, generationOf, owner, pattern, readOf } from '../../contract/store-support.ts';
import { systemError } from '../../support/system-errors.ts';
import { freshDirectory, removeDirectory } from '../support.ts';

const [GENERATION, OLD, NEW] = [generationOf(1), pattern(1, 4096), pattern(2, 4096)];
const STEPS = ['first link', 'rename', 'link', 'first unlink', 'unlink'] as const;

function atQuota(): never {
  throw systemError('EDQUOT');
}

async function setUp() {
  const directory = freshDirectory();
  onTestFinished(() => removeDirectory(directory));
  const takeOver = async (epoch: number, overrides: Partial<FileSystem> = {}, isClean = false) => {
    const { promises } = systemFiles;
    const calls = {
      'first link': vi.fn(promises.link),
      rename: vi.fn(promises.rename),
      link: vi.fn(promises.link),
      'first unlink': vi.fn(promises.unlink),
      unlink: vi.fn(promises.unlink),
    };
    const steps = {
      rename: calls.rename,
      link: (from: string, to: string) => calls[to.includes('/claims/') ? 'first link' : 'link'](from, to),
      unlink: (path: string) => calls[path.endsWith('.evicted') ? 'first unlink' : 'unlink'](path),
    };
    const renameSync = vi.fn(systemFiles.renameSync);
    const files = onServer({ ...systemFiles, renameSync, ...overrides, promises: { ...promises, ...steps } });
    const options = { directory, clusterId: 'cluster', clock: systemClock, sharedDirectory: true, files };
    const store = await openFileStore({ ...options, bootId: `${epoch}` }, (await pinStore(options)).pin, null, true);
    onTestFinished(() => store.close());
    if (epoch === 1) await store.writeBlock(GENERATION, 0, OLD);
    const volume = await owner(store, 1, epoch, isClean);
    await volume.sync();
    const object = volume.object(GENERATION, 0);
    return {
      store,
      volume,
      calls,
      renameSync,
      fence: () => done((waiter) => object.fence(waiter)),
      write: () => done((waiter) => object.write(0, NEW, waiter)),
      create: () => done((waiter) => object.create(0, OLD, waiter)),
      read: () => readOf(object, 0, 4096),
      /** Replaces the next call of a step. */
      at: (step: (typeof STEPS)[number], instead: (call: () => Promise<void>) => Promise<unknown>) =>
        calls[step].mockImplementationOnce(async (from: string, to?: string) => {
          await instead(() => calls[step](from, to!));
        }),
    };
  };
  const staged = () => globSync(`${directory}/volumes/*/*/claims/0*`);
  return { first: await takeOver(1), takeOver, staged, path: objectPath(directory, GENERATION, 0) };
}

it('never renames over the object', async () => {
  const { first, path, staged } = await setUp();
  const { ino } = statSync(path);
  await first.fence();
  expect(first.calls.rename.mock.calls.some(([, to]) => to === path)).toBe(false);
  expect(statSync(path).ino).not.toBe(ino);
  expectBytes(await first.read(), OLD);
  expect(staged()).toEqual([]);
});

it("a recovery's inspection finds a displaced object, and still reports a missing one", async () => {
  const { first, path } = await setUp();
  first.at('link', async () => atQuota());
  await expectCode(first.fence(), 'no-space');
  expect(globSync(path)).toEqual([]);
  const { pages, root } = newMap([{ generation: GENERATION, first: 0, count: 2 }], generationOf(2));
  for (const { generation, sequence, bytes } of pages) await first.volume.writePage(generation, sequence, bytes);
  const { problem } = await blocksOf(first.store, { id: first.volume.volume, root });
  expect(problem).toMatch(/^block 1: .* is missing/);
});

describe.each(STEPS)('the %s of a fence', (step) => {
  it('changes nothing if it arrives after a takeover', async () => {
    const { first, takeOver } = await setUp();
    let found: Uint8Array = new Uint8Array();
    first.at(step, async (call) => {
      const second = await takeOver(2);
      await second.fence();
      found = await second.read();
      await second.write();
      await call();
    });
    await expectCode(first.fence(), 'stale-epoch');
    expectBytes(found, OLD);
    expectBytes(await (await takeOver(3)).read(), NEW);
  });

  it('may be sent twice', async () => {
    const { first, staged, path } = await setUp();
    first.at(step, (call) => call().then(call));
    await first.fence();
    expect(first.renameSync).not.toHaveBeenCalledWith(expect.anything(), path);
    expectBytes(await first.read(), OLD);
    expect(staged()).toEqual([]);
  });

  it.each(['the same', 'the next'])('may fail at a quota, and %s owner repeats the fence', async (who) => {
    const { first, takeOver, staged, path } = await setUp();
    first.at(step, () => Promise.reject(systemError('EDQUOT')));
    await expectCode(first.fence(), 'no-space');
    const next = who === 'the same' ? first : await takeOver(2);
    await next.fence();
    expect(next.renameSync).not.toHaveBeenCalledWith(expect.anything(), path);
    expectBytes(await next.read(), OLD);
    expect(staged()).toEqual([]);
  });
});

describe.each(['create', 'link'])("a previous owner's late %s that takes the free name", (request) => {
  it.each(['the same', 'the next'])('is undone by %s owner', async (who) => {
    const { first, takeOver, path, staged } = await setUp();
    // NFS links by file handle, so any remaining name of the old file will do.
    linkSync(path, `${path}.old`);
    const second = await takeOver(2);
    await second.fence();
    await second.write();
    const third = await takeOver(3);
    let reader = third;
    third.at('link', async (call) => {
      if (request === 'create') await first.create();
      else linkSync(`${path}.old`, path);
      if (who === 'the next') reader = await takeOver(4);
      await call();
    });
    await (who === 'the same' ? third.fence() : expectCode(third.fence(), 'stale-epoch'));
    expect(reader.renameSync).not.toHaveBeenCalledWith(expect.anything(), path);
    expectBytes(await reader.read(), NEW);
    expect(staged()).toEqual([]);
  });
});

it('puts an object back only when no previous owner can displace it again', async () => {
  const { first, takeOver, path } = await setUp();
  first.at('link', () => Promise.reject(systemError('EIO')));
  await expectCode(first.fence(), 'io-error');
  const [, displaced] = first.calls.rename.mock.calls.find(([from]) => from === path)!;
  const second = await takeOver(2, {
    linkSync(from, to) {
      linkSync(from, to);
      expect(() => systemFiles.renameSync(path, displaced)).toThrow('ENOENT');
    },
  });
  expectBytes(await second.read(), OLD);
});

it.each([2, 3])('keeps the object through a takeover that fails, until that of epoch %i', async (epoch) => {
  const { first, takeOver, staged } = await setUp();
  first.at('link', () => Promise.reject(systemError('EIO')));
  await expectCode(first.fence(), 'io-error');
  await expectCode(takeOver(2, { linkSync: atQuota }), 'no-space');
  expectBytes(await (await takeOver(epoch)).read(), OLD);
  expect(staged()).toEqual([]);
});

it('keeps an object in a log that a repeated takeover has damaged', async () => {
  const { first, takeOver } = await setUp();
  first.at('link', () => Promise.reject(systemError('EIO')));
  await expectCode(first.fence(), 'io-error');
  await expectCode(takeOver(2, { linkSync: atQuota }), 'no-space');
  const truncateOnly = (path: string) => {
    writeFileSync(path, '');
    atQuota();
  };
  await expectCode(takeOver(2, { writeFileSync: truncateOnly }), 'no-space');
  const [repeated] = await Promise.allSettled([takeOver(2)]);
  expectBytes(await (await takeOver(3)).read(), OLD);
  expect(repeated).toMatchObject({ reason: { code: 'unavailable' } });
});

it('keeps the object if its rename is sent again after another file has taken the name', async () => {
  const { first, takeOver, path } = await setUp();
  first.at('rename', async (call) => {
    await call();
    writeFileSync(path, '');
    await call();
  });
  first.at('link', () => Promise.reject(systemError('EIO')));
  await expectCode(first.fence(), 'io-error');
  expectBytes(await (await takeOver(2)).read(), OLD);
});

describe('after a takeover that stops once it has adopted the object', () => {
  const stopping = {
    renameSync(from: string, to: string) {
      systemFiles.renameSync(from, to);
      if (to.includes('/claims/')) throw systemError('EIO');
    },
  };

  it.each([true, false])('the previous owner fences nothing more (name taken: %s)', async (isTaken) => {
    const { first, takeOver, path } = await setUp();
    await first.read();
    first.calls.link.mockRejectedValue(systemError('EIO'));
    await expectCode(first.fence(), 'io-error');
    await expectCode(takeOver(2, stopping), 'io-error');
    if (isTaken) writeFileSync(path, '');
    const [repeated] = await Promise.allSettled([first.fence()]);
    expectBytes(await (await takeOver(3)).read(), OLD);
    expect(repeated).toMatchObject({ reason: { code: 'stale-epoch' } });
  });

  it('the first link may be sent again', async () => {
    const { first, takeOver, staged } = await setUp();
    first.at('first link', async (call) => {
      await call();
      await expectCode(takeOver(2, stopping), 'io-error');
      await call();
      throw systemError('EIO');
    });
    await expectCode(first.fence(), 'stale-epoch');
    expectBytes(await (await takeOver(3)).read(), OLD);
    expect(staged()).toEqual([]);
  });
});

it('survives that GC removes the directory while it is empty', async () => {
  const { first, path } = await setUp();
  first.at('link', (call) => {
    rmdirSync(dirname(path));
    return call();
  });
  await first.fence();
  expectBytes(await first.read(), OLD);
});

it('never reports a displaced object as missing', async () => {
  const { first, takeOver } = await setUp();
  const second = await takeOver(2);
  second.calls.link.mockRejectedValue(systemError('ENOENT'));
  await expectCode(second.fence(), 'io-error');
  await expectCode(first.read(), 'stale-epoch');
  expectBytes(await (await takeOver(3)).read(), OLD);
});

it('keeps the object in place if its copy cannot be synced', async () => {
  const { takeOver, path } = await setUp();
  const fdatasync = vi.fn(systemFiles.fdatasync);
  const [second, before] = [await takeOver(2, { fdatasync }), statSync(path).ino];
  fdatasync.mockImplementationOnce((_, callback) => callback(systemError('EIO')));
  await expectCode(second.fence(), 'io-error');
  expect(statSync(path).ino).toBe(before);
});

it('makes each new name of the object durable before it removes the previous one', async () => {
  const { takeOver } = await setUp();
  const trace: string[] = [];
  const second = await takeOver(2, {
    fsync: (fd, callback) =>
      void setImmediate(() => {
        trace.push(basename(readlinkSync(`/proc/self/fd/${fd}`)) === 'claims' ? 'sync claims' : 'sync blocks');
        callback(null);
      }),
  });
  for (const step of STEPS)
    second.at(step, (call) => {
      trace.push(step);
      return call();
    });
  await second.fence();
  expect(trace.slice(trace.indexOf('first link')).join(', ')).toBe(
    'first link, sync claims, rename, sync claims, link, sync blocks, first unlink, unlink, sync claims',
  );
});

// A clean takeover leaves an empty directory of claims in place, so it must visit the older logs first.
it.each([false, true])('finds an object that a failed takeover moves late (clean: %s)', async (isClean) => {
  const { first, takeOver, staged } = await setUp();
  first.at('link', () => Promise.reject(systemError('EIO')));
  await expectCode(first.fence(), 'io-error');
  const displaced = staged().find((path) => !path.endsWith('.evicted'))!;
  const renameSync = (from: string, to: string) =>
    from.includes('/claims/') ? atQuota() : systemFiles.renameSync(from, to);
  await expectCode(takeOver(2, { renameSync }), 'no-space');
  const adopted = displaced.replace('1/claims/', '2/claims/');
  const moveAndList = (path: string) => {
    if (path.endsWith('1/claims') && existsSync(dirname(adopted))) systemFiles.renameSync(displaced, adopted);
    return readdirSync(path);
  };
  const third = await takeOver(3, { readdirSync: moveAndList as FileSystem['readdirSync'] }, isClean);
  expectBytes(await third.read(), OLD);
});
