/** Read-ahead with real daemons on Ceph, where it is on by default. */
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { CEPH_TOOLS } from '../support/ceph.ts';
import { nbdsh, qemuIo } from '../support/clients.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;

/** Reads the volume, while a second client writes and discards just ahead of the stream. */
const raceWith = (writerUri: string) => `
import random
random.seed(1)
writer = nbd.NBD()
writer.connect_uri(${JSON.stringify(writerUri)})
size, step = h.get_size(), 128 << 10
content = bytearray(h.pread(size, 0))
for turn, at in enumerate(range(0, size, step)):
    assert h.pread(step, at) == content[at:at + step], f'stale data at {at}'
    target = at + step + 4096 * random.randrange(64)
    if turn % 20 != 19: continue
    data = bytes(4096) if turn % 40 == 19 else random.randbytes(4096)
    if any(data): writer.pwrite(data, target)
    else: writer.trim(4096, target)
    content[target:target + 4096] = data
`;

/** The qemu-io commands that verify a range in sequence. */
const stream = (value: number, fromMib: number, toMib: number) =>
  Array.from({ length: 8 * (toMib - fromMib) }, (_, at) => `read -P ${value} ${(fromMib + at / 8) * MIB} 128k`);

requireTools([...CEPH_TOOLS, 'qemu-io', 'nbdsh', 'python3-libnbd'])('read-ahead', () => {
  daemonTest('serves streams, follows every change, and returns its memory', async () => {
    const cluster = await startCluster();
    const uri = cluster.uri('disk', 'n1');
    const metric = async (name: string) =>
      Number(new RegExp(`^archipelago_read_ahead_${name} (.*)`, 'm').exec(await cluster.admin('n1').metrics())![1]);
    const expectHits = async (leastMib: number, work: () => Promise<unknown>) => {
      const before = await metric('hit_bytes_total');
      await work();
      expect((await metric('hit_bytes_total')) - before).toBeGreaterThan(leastMib * MIB);
    };
    await cluster.createVolume('disk', '32M');
    await qemuIo(uri, 'write -P 1 0 32M');
    await cluster.json('volume', 'snapshot', 'disk', 'ones');
    // The client leaves while prefetches are in flight.
    await expectHits(4, () => qemuIo(cluster.uri('ones', 'n1'), ...stream(1, 0, 8)));

    await qemuIo(uri, 'write -P 2 0 32M');
    await expectHits(16, () => nbdsh(uri, raceWith(uri)));
    await qemuIo(uri, 'write -P 3 0 32M');
    await expectHits(16, () => nbdsh(cluster.uri('disk', 'n2'), raceWith(uri)));

    await qemuIo(uri, 'write -P 4 0 32M', ...stream(4, 0, 8));
    await cluster.migrate('disk', 'n2');
    await qemuIo(cluster.uri('disk', 'n2'), 'write -P 5 8M 16M');
    await cluster.migrate('disk', 'n1');
    await qemuIo(uri, ...stream(5, 8, 16));

    await cluster.json('volume', 'revert', 'disk', 'ones');
    await qemuIo(uri, ...stream(1, 16, 24));
    await eventually('idle streams have no memory', async () => (await metric('memory_bytes')) === 0);
    expect(await metric('failures_total')).toBe(0);
  });
});
