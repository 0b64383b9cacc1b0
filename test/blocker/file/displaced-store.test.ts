/** The store's path leads elsewhere while the store is open. `e2e/store/unmounted*` have real mounts. */
import { cpSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { describe, expect, it, onTestFinished } from 'vitest';
import { collect } from '../../../src/base/index.ts';
import { done, epochOf, expectBytes, generationOf, pattern, readOf, volumeId } from '../../contract/store-support.ts';
import { freshDirectory, openFiles, realClock, removeDirectory } from '../support.ts';

const [OLD, NEW] = [pattern(1, 4096), pattern(2, 4096)];

async function start(sharedDirectory = false) {
  const home = freshDirectory();
  onTestFinished(() => removeDirectory(home));
  const [path, away] = [`${home}/store`, `${home}/away`];
  let skippedMs = 0;
  const clock = { ...realClock, nowMs: () => realClock.nowMs() + skippedMs };
  const store = await openFiles(path, { sharedDirectory, usesLogThread: sharedDirectory, clock });
  onTestFinished(() => store.close());
  const { store: volume } = await store.takeOver(volumeId(1), epochOf(1), false);
  await done((waiter) => volume.object(generationOf(1), 0).create(0, OLD, waiter));
  await done((waiter) => volume.appendJournal(0, 0, OLD, waiter));
  await store.writeBlock(generationOf(2), 0, OLD);
  await volume.sync();
  const displace = (substitute: string) => {
    renameSync(path, away);
    if (substitute === 'a copy') cpSync(away, path, { recursive: true });
    else mkdirSync(path);
    skippedMs += 20;
  };
  const putBack = () => {
    rmSync(path, { recursive: true });
    renameSync(away, path);
  };
  return { path, store, volume, displace, putBack, list: () => readdirSync(path, { recursive: true }) };
}

describe.each([
  ['an empty directory', 'was unmounted, moved or emptied'],
  ['a copy', 'was replaced by another directory or mount'],
])('with %s at its path', (substitute, cause) => {
  it.each([false, true])('a store reads, and completes writes when it is back (shared: %s)', async (isShared) => {
    const { path, store, volume, displace, putBack, list } = await start(isShared);
    displace(substitute);
    const before = list();
    const writes = Object.entries({
      overwrite: done((waiter) => volume.object(generationOf(1), 0).write(0, NEW, waiter)),
      create: done((waiter) => volume.object(generationOf(3), 0).create(0, NEW, waiter)),
      append: done((waiter) => volume.appendJournal(0, OLD.length, NEW, waiter)),
      page: volume.writePage(generationOf(3), 0, NEW),
      header: volume.writeHeader(NEW),
      upload: store.writeBlock(generationOf(4), 0, NEW),
      backup: store.backups.writePart({ set: 1, part: 0 }, NEW),
      takeover: store.takeOver(volumeId(2), epochOf(1), false).then((taken) => taken.store.sync()),
    }).map(([name, write]) => write.then(() => name));
    expectBytes(await readOf(store.immutableObject(generationOf(2), 0), 0, OLD.length), OLD);
    expect((await collect(store.listLogs())).flat()).toContain(1);
    await expect(store.writeStatusRecord('n1', pattern(3, 256))).rejects.toThrow(`${path} ${cause}`);
    expect(await Promise.race([...writes, sleep(100, 'none')])).toBe('none');
    expect(list()).toEqual(before);

    putBack();
    await Promise.all(writes);
    const next = await openFiles(path, { identity: store.pin?.identity });
    onTestFinished(() => next.close());
    for (const generation of [1, 3, 4])
      expectBytes(await readOf(next.immutableObject(generationOf(generation), 0), 0, NEW.length), NEW);
  });

  it('a later process of the node opens and creates nothing', async () => {
    const { path, store, displace, list } = await start();
    displace(substitute);
    const before = list();
    const opening = openFiles(path, { identity: store.pin?.identity, followsRemount: true });
    await expect(opening).rejects.toMatchObject({ code: 'unavailable', message: `${path} ${cause}` });
    expect(list()).toEqual(before);
  });
});

it('recreates no top directory, and names the ordinary path in the error', async () => {
  const { path, store } = await start();
  rmSync(`${path}/blocks`, { recursive: true });
  await expect(store.writeBlock(generationOf(5), 0, NEW)).rejects.toThrow(`mkdir '${path}/blocks/`);
  expect(readdirSync(path)).not.toContain('blocks');
});
