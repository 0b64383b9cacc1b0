/** From an uploaded image to a VM and back, with Ganeti's daemons on Ceph. */
import { createHash } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { resumingBootSector } from '../../../chaos/process/qemu/guest.ts';
import { BLOCK_BYTES } from '../../../src/object-client/blocks.ts';
import { requireTools } from '../../support/tools.ts';
import { GANETI_TOOLS, GanetiCloud } from '../support/ganeti/cloud.ts';
import { countWrites, Guest } from '../support/ganeti/guest.ts';
import { usePackage } from '../support/host-setup.ts';
import { atTestEnd } from '../support/processes.ts';

const MIB = 1024 ** 2;
const IMAGE_BYTES = 64 * MIB;
const IMAGE = 'object:/alice/images/debian.raw';
/** Bob's local file. */
const COPY = '/mnt/shared/copy.raw';

requireTools(GANETI_TOOLS)('a shared image', () => {
  const packagedHost = usePackage();

  it('becomes a VM that survives its host, and then a second VM', { timeout: 40 * 60_000 }, async ({ annotate }) => {
    const cloud = await GanetiCloud.start(atTestEnd, 'debian-12', packagedHost);
    await cloud.follow('Installation');
    const sync = async (user: string, from: string, to: string): Promise<number> =>
      JSON.parse(await cloud.run(`${user} sync ${from} ${to} --json`)).transferredBytes;
    const startClone = async (name: string, node: number, parameters: string) => {
      const guest = new Guest(cloud, name);
      const before = await cloud.poolBytes();
      await cloud.run(`gnt-instance add -t ext --no-install -o noop -n node${node} \\
        --disk 0:size=${IMAGE_BYTES / MIB},name=${name}-root,provider=archipelago,${parameters} ${name}`);
      const added = (await cloud.poolBytes()) - before;
      await annotate(`the clone ${name}-root added ${added} bytes to a pool of ${before}`);
      expect(before).toBeGreaterThanOrEqual(IMAGE_BYTES);
      expect(added).toBeLessThanOrEqual(MIB);
      expect((await cloud.volume(`${name}-root`)).labels['archipelago/account']).toBe('bob');
      await cloud.run(`gnt-instance start ${name}`);
      await guest.expectRunningOn(node);
      return guest;
    };

    // No block is empty or repeats, so any copy would show in the pool.
    const image = createHash('shake128', { outputLength: IMAGE_BYTES }).digest();
    image.set(resumingBootSector());
    writeFileSync(join(cloud.shared, 'debian.raw'), image);
    const [alice, bob] = [await cloud.createAccount('alice'), await cloud.createAccount('bob')];
    expect(await sync(alice, '/mnt/shared/debian.raw', IMAGE)).toBe(IMAGE_BYTES);
    await expect(sync(bob, IMAGE, COPY)).rejects.toThrow('forbidden');
    await cloud.run(`${alice} share ${IMAGE} --read bob`);
    expect(await sync(bob, IMAGE, COPY)).toBe(IMAGE_BYTES);

    const web = await startClone('web', 1, `origin=${IMAGE},account=bob,access=userspace`);
    for (const node of [3, 2]) {
      await cloud.run(`gnt-instance migrate -f -n node${node} web`);
      await web.expectRunningOn(node);
    }
    expect(web.boots()).toHaveLength(1);
    await cloud.host(2).cutPower();
    await cloud.follow('Failover');
    await web.expectRunningOn(await cloud.primaryNode('web'));
    expect(web.boots()).toHaveLength(2);

    const acknowledged = web.lastWrite();
    await cloud.run('archipelago volume snapshot web-root monday');
    await expect(sync(alice, 'object:/bob/snapshots/monday', 'other.raw')).rejects.toThrow('forbidden');
    expect(await sync(bob, 'object:/bob/snapshots/monday', COPY)).toBe(BLOCK_BYTES);
    const copy = readFileSync(join(cloud.shared, 'copy.raw'));
    expect(copy.equals(await cloud.read('monday', IMAGE_BYTES))).toBe(true);
    expect(copy.subarray(BLOCK_BYTES).equals(image.subarray(BLOCK_BYTES))).toBe(true);
    expect(countWrites(copy)).toBeGreaterThanOrEqual(acknowledged);

    // The first VM's writes would count as growth of the pool.
    await cloud.run('gnt-instance shutdown web');
    const db = await startClone('db', 3, 'origin=monday');
    expect(db.boots()[0]![0]).toBe(countWrites(copy) + 1);
    expect(countWrites(await cloud.read('web-root', BLOCK_BYTES))).toBe(web.lastWrite());
    await sync(alice, IMAGE, 'original.raw');
    await cloud.run('cmp original.raw /mnt/shared/debian.raw');
    await annotate(`${web.lastWrite()} acknowledged writes verified`);
  });
});
