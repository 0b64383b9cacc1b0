/** What a store gets from the checksums of Btrfs, and the note of `doctor` on file systems without them. */
import { execFileSync, spawnSync } from 'node:child_process';
import { closeSync, mkdirSync, openSync, readFileSync, symlinkSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { eventually } from '../../../chaos/process/wait.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { checkStore } from '../../../src/setup/doctor/store-checks.ts';
import { done, expectBytes, expectCode, generationOf, owner, pattern, readOf } from '../../contract/store-support.ts';
import { mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { openFiles } from '../support.ts';

const DISK_BYTES = 128 << 20;
const PAGE_BYTES = 4096;

/** Returns the findings of `doctor` about checksums. */
async function notesOn(directory: string): Promise<string[]> {
  await (await openFiles(directory)).close();
  const config = { store: { kind: 'file', directory }, clusterId: 'cluster', identityFile: directory };
  const findings = await checkStore(config as never, systemClock);
  expect(findings.filter(({ severity }) => severity !== 'note')).toEqual([]);
  return findings.map(({ finding }) => finding).filter((finding) => finding.includes('checksums'));
}

requireTools(['root', 'mkfs.btrfs', 'mkfs.ext4', 'chattr'])('checksums of the file system', () => {
  it('fail the read of a page with a flipped bit, until it is overwritten', async () => {
    const disk = mountSmall('btrfs', DISK_BYTES, onTestFinished);
    const image = `${dirname(disk)}/image`;
    const [before, damaged, after] = [1, 2, 3].map((number) => Buffer.alloc(PAGE_BYTES, `page ${number} `));
    const first = await openFiles(`${disk}/store`);
    const writer = await owner(first);
    const content = Buffer.concat([before!, damaged!, after!]);
    await done((waiter) => writer.object(generationOf(1), 0).create(0, content, waiter));
    await writer.sync();
    await first.close();
    // Descriptors are closed asynchronously.
    await eventually('the disk is unmounted', () => spawnSync('umount', [disk]).status === 0);
    const file = openSync(image, 'r+');
    writeSync(file, Buffer.of(damaged![0]! ^ 1), 0, 1, readFileSync(image).indexOf(content) + PAGE_BYTES);
    closeSync(file);
    execFileSync('mount', ['-o', 'loop', image, disk]);

    const store = await openFiles(`${disk}/store`);
    onTestFinished(() => store.close());
    const volume = await owner(store, 1, 2);
    const object = volume.object(generationOf(1), 0);
    await expectCode(readOf(object, PAGE_BYTES, PAGE_BYTES), 'io-error');
    await expectCode(readOf(object, 0, content.length), 'io-error');
    expectBytes(await readOf(object, 0, PAGE_BYTES), before!);
    expectBytes(await readOf(object, 2 * PAGE_BYTES, PAGE_BYTES), after!);
    await done((waiter) => object.write(PAGE_BYTES, pattern(4, PAGE_BYTES), waiter));
    await volume.sync();
    expectBytes(await readOf(object, 0, content.length), Buffer.concat([before!, pattern(4, PAGE_BYTES), after!]));
  });

  it.each([
    ['ext4', '', 'is on ext4, which keeps no checksums'],
    ['btrfs', ',nodatacow', '`nodatacow`'],
    ['btrfs', ',nodatasum', '`nodatasum`'],
  ] as const)('are missing on %s%s, which `doctor` notes', async (kind, options, text) => {
    const disk = mountSmall(kind, DISK_BYTES, onTestFinished, options);
    expect(await notesOn(`${disk}/store`)).toEqual([expect.stringContaining(text)]);
  });

  it('are present in a subvolume of Btrfs behind a symbolic link, until `chattr +C`', async () => {
    const disk = mountSmall('btrfs', DISK_BYTES, onTestFinished);
    const store = `${dirname(disk)}/Cloud store`;
    execFileSync('btrfs', ['subvolume', 'create', `${disk}/subvolume`]);
    mkdirSync(`${disk}/subvolume/store`);
    symlinkSync(`${disk}/subvolume/store`, store);
    expect(await notesOn(store)).toEqual([]);
    execFileSync('chattr', ['+C', `${store}/blocks`]);
    expect(await notesOn(store)).toEqual([expect.stringContaining('blocks has the attribute C')]);
  });

  it('are unknown on an overlay, about which `doctor` notes nothing', async () => {
    const disk = mountSmall('ext4', DISK_BYTES, onTestFinished);
    for (const name of ['lower', 'upper', 'work', 'merged']) mkdirSync(`${disk}/${name}`);
    const options = `lowerdir=${disk}/lower,upperdir=${disk}/upper,workdir=${disk}/work`;
    execFileSync('mount', ['-t', 'overlay', '-o', options, 'overlay', `${disk}/merged`]);
    expect(await notesOn(`${disk}/merged/store`)).toEqual([]);
  });
});
