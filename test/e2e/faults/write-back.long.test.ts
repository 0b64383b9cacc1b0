/**
 * A node dies with acknowledged writes in the page cache, and their write-back fails. No flush may then report them as
 * durable.
 */
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { DISK_TOOLS, OvercommittedDisk } from '../../support/overcommitted-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { nbdsh } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';

const suite = requireTools([...DISK_TOOLS, 'python3-libnbd']);

const write = (byte: number) => `h.pwrite(bytes([${byte}]) * (1 << 20), 0)`;
const flush = (times: number) => `
for attempt in range(${times}):
    try:
        h.flush()
        print("flushed", end=" ")
    except nbd.Error as error:
        print(error.errno, end=" ")
`;

async function startOnDisk(kind: 'ext4' | 'xfs', nodes = 3) {
  const made = Promise.withResolvers<OvercommittedDisk>();
  const cluster = await startCluster({
    store: 'file',
    nodes,
    prepare(directory, atEnd) {
      const disk = new OvercommittedDisk(join(directory, '../backing'), join(directory, 'store'), kind);
      atEnd(() => disk.unmount());
      made.resolve(disk);
    },
  });
  return { cluster, disk: await made.promise };
}

suite('failed write-backs', () => {
  it('fail the next flush of each affected volume once, and are shown in its info', async () => {
    const { cluster, disk } = await startOnDisk('ext4');
    const volumes = ['one', 'other'];
    for (const volume of volumes) {
      await cluster.createVolume(volume, '8M');
      await nbdsh(cluster.uri(volume, 'n1'), `${write(1)}; h.flush()`);
      expect(await cluster.jsonVia(null, 'volume', 'info', volume)).toMatchObject({
        owner: { node: 'n1' },
        lostWritesAt: null,
      });
    }
    disk.fill();
    for (const volume of volumes) await nbdsh(cluster.uri(volume, 'n1'), write(2));
    await cluster.kill('n1');

    expect(await nbdsh(cluster.uri('one', 'n2'), flush(1))).toBe('EIO ');
    disk.makeRoom();
    // The disk has space again, but earlier acknowledged writes may be lost, so the first flush must fail.
    expect(await nbdsh(cluster.uri('other', 'n3'), flush(2))).toBe('EIO flushed ');
    expect(await nbdsh(cluster.uri('one', 'n2'), flush(2))).toMatch(/flushed $/);
    for (const volume of volumes) {
      expect(await cluster.jsonVia('n2', 'volume', 'info', volume)).toMatchObject({
        lostWritesAt: expect.stringMatching(/^\d{4}-/),
      });
    }
  });

  it.each([
    { kind: 'xfs', killed: 'the data process' },
    { kind: 'ext4', killed: 'all processes' },
  ] as const)('on $kind that another program has received survive a kill of $killed', async ({ kind }) => {
    const { cluster, disk } = await startOnDisk(kind, 1);
    await cluster.createVolume('one', '8M');
    await nbdsh(cluster.uri('one', 'n1'), 'h.pwrite(b"x" * 512, 4 << 20); h.flush()');
    disk.fill();
    await nbdsh(cluster.uri('one', 'n1'), write(2));
    expect(disk.syncByOtherProgram()).toBe(false);
    disk.makeRoom();
    if (kind === 'xfs') await cluster.killData('n1');
    else {
      await cluster.kill('n1');
      await cluster.start('n1');
    }
    await cluster.ready();
    expect(await nbdsh(cluster.uri('one', 'n1'), flush(2))).toBe('EIO flushed ');
  });
});
