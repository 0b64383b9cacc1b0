/**
 * A node dies with acknowledged writes in the page cache, and their write-back fails. No flush may then report them as
 * durable.
 */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { DISK_TOOLS, OvercommittedDisk } from '../support/overcommitted-disk.ts';
import { requireTools } from '../support/tools.ts';
import { nbdsh } from './support/clients.ts';
import { startCluster } from './support/cluster.ts';

const suite = requireTools([...DISK_TOOLS, 'python3-libnbd']);

suite('failed write-backs', () => {
  it('fail the next flush of each affected volume once, and are shown in its info', async () => {
    let disk: OvercommittedDisk | null = null;
    const cluster = await startCluster({
      store: 'file',
      prepare(directory, atEnd) {
        const made = new OvercommittedDisk(join(directory, '../backing'), join(directory, 'store'));
        atEnd(() => made.unmount());
        disk = made;
      },
    });
    const { fill, makeRoom } = { fill: () => disk?.fill(), makeRoom: () => disk?.makeRoom() };
    const volumes = ['one', 'other'];
    const write = (byte: number) => `h.pwrite(bytes([${byte}]) * (1 << 20), 0)`;
    for (const volume of volumes) {
      await cluster.createVolume(volume, '8M');
      await nbdsh(cluster.uri(volume, 'n1'), `${write(1)}; h.flush()`);
      expect(await cluster.jsonVia(null, 'volume', 'info', volume)).toMatchObject({
        owner: { node: 'n1' },
        lostWritesAt: null,
      });
    }
    fill();
    for (const volume of volumes) await nbdsh(cluster.uri(volume, 'n1'), write(2));
    await cluster.kill('n1');

    const flush = (times: number) => `
for attempt in range(${times}):
    try:
        h.flush()
        print("flushed", end=" ")
    except nbd.Error as error:
        print(error.errno, end=" ")
`;
    expect(await nbdsh(cluster.uri('one', 'n2'), flush(1))).toBe('EIO ');
    makeRoom();
    // The disk has space again, but earlier acknowledged writes may be lost, so the first flush must fail.
    expect(await nbdsh(cluster.uri('other', 'n3'), flush(2))).toBe('EIO flushed ');
    expect(await nbdsh(cluster.uri('one', 'n2'), flush(2))).toMatch(/flushed $/);
    for (const volume of volumes) {
      expect(await cluster.jsonVia('n2', 'volume', 'info', volume)).toMatchObject({
        lostWritesAt: expect.stringMatching(/^\d{4}-/),
      });
    }
  });
});
