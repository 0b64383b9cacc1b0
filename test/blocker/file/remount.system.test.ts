/**
 * A file system that is remounted while the host keeps running: unsynced data is lost, although the boot id is
 * unchanged.
 */
import { spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { mountOf } from '../../../src/blocker/file/system/mount.ts';
import type { BlockStore } from '../../../src/blocker/index.ts';
import { done, epochOf, pattern, volumeId } from '../../contract/store-support.ts';
import { requireTools } from '../../support/tools.ts';
import { freshDirectory, openFiles, removeDirectory } from '../support.ts';

const IMAGE_BYTES = 64 << 20;

// Only root may mount; for other users the suite reports that.
const suite = requireTools(process.getuid?.() === 0 ? ['mount', 'umount', 'mke2fs'] : ['the right to mount']);

function run(...[command, ...args]: [string, ...string[]]): void {
  const { status, stderr } = spawnSync(command, args, { encoding: 'utf8' });
  if (status !== 0) throw new Error(`${command} ${args.join(' ')}: ${stderr}`);
}

async function isCacheLost(store: BlockStore, epoch: number, record = false): Promise<boolean | undefined> {
  const takeover = await store.takeOver(volumeId(1), epochOf(epoch), false);
  if (record) await done((waiter) => takeover.store.appendJournal(epoch, 0, pattern(epoch, 10), waiter));
  await takeover.store.sync();
  return takeover.isCacheLost;
}

suite('a remounted file system', () => {
  it('counts as a lost cache until the new owner has recorded its takeover', async () => {
    const directory = freshDirectory();
    const [image, place] = [`${directory}/image`, `${directory}/mounted`];
    mkdirSync(place);
    writeFileSync(image, '');
    truncateSync(image, IMAGE_BYTES);
    run('mke2fs', '-q', '-F', '-t', 'ext4', image);
    run('mount', '-o', 'loop', image, place);
    try {
      const first = await openFiles(`${place}/store`);
      expect(await isCacheLost(first, 1, true)).toBe(false);
      expect(await isCacheLost(first, 2, true)).toBe(false);
      const before = mountOf(place);
      await first.close();
      // Descriptors are closed asynchronously.
      while (spawnSync('umount', [place]).status !== 0) await new Promise((resolve) => setImmediate(resolve));
      run('mount', '-o', 'loop', image, place);
      expect(mountOf(place)).not.toBe(before);
      const second = await openFiles(`${place}/store`);
      expect(await isCacheLost(second, 3)).toBe(true);
      expect(await isCacheLost(second, 4, true)).toBe(true);
      expect(await isCacheLost(second, 5)).toBe(false);
      await second.close();
    } finally {
      run('umount', '-l', place);
      removeDirectory(directory);
    }
  });
});

it("accepts an earlier version's log without a mount id, but not a log that has lost the id", async () => {
  const directory = freshDirectory();
  const store = await openFiles(directory);
  try {
    expect(await isCacheLost(store, 1, true)).toBe(false);
    const log = (epoch: number) => `${directory}/volumes/0000000000000001/${epoch.toString(16).padStart(16, '0')}`;
    const forget = (epoch: number) => {
      for (const name of readdirSync(log(epoch)))
        if (name === 'mount' || name.startsWith('cache.')) rmSync(`${log(epoch)}/${name}`);
    };
    forget(1);
    expect(await isCacheLost(store, 2, true)).toBe(true);
    forget(2);
    const { mount: _mount, ...owner } = JSON.parse(readFileSync(`${log(2)}/owner`, 'utf8')) as Record<string, unknown>;
    writeFileSync(`${log(2)}/owner`, JSON.stringify(owner));
    expect(await isCacheLost(store, 3, true)).toBe(false);
  } finally {
    await store.close();
    removeDirectory(directory);
  }
});
