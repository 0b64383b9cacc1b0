/**
 * The contract of host device drivers: a device helper exposes a volume as a block device, which survives node
 * failures.
 */
import { expect, it } from 'vitest';
import { type DeviceHost, DeviceWriter, release, signal, startHelper } from '../../chaos/process/devices.ts';
import { NbdClient } from '../../src/nbd/client.ts';
import type { Cluster } from '../e2e/support/cluster.ts';
import { eventually } from '../e2e/support/wait.ts';

export const DEVICE_TIMEOUT_MS = 8 * 60_000;
const MIB = 1024 ** 2;
/** Written between two steps. */
const FILES = 10;

export function describeHostDevice(cluster: () => Cluster, host: () => DeviceHost): void {
  it('writes to the volume, reads from it, and frees discarded ranges', { timeout: DEVICE_TIMEOUT_MS }, async () => {
    const { run } = host();
    await cluster().createVolume('plain', '16M');
    const device = await startHelper(host(), '1', 'plain');
    await run(`yes archipelago | dd of=${device} bs=64k count=64 seek=1 iflag=fullblock conv=fsync`);
    const client = await NbdClient.connect(cluster().uri('plain', 'n1'));
    const written = Buffer.from('archipelago\n'.repeat(MIB / 2)).subarray(0, 4 * MIB);
    expect(Buffer.compare(await client.read(64 * 1024, 4 * MIB), written)).toBe(0);
    await run(`blkdiscard -o 0 -l 8388608 ${device}`);
    expect(await client.extents(0, 16 * MIB)).toEqual([{ lengthBytes: 16 * MIB, allocated: false }]);
    await client.write(0, Buffer.from('from elsewhere'));
    await client.close();
    expect(await run(`dd if=${device} bs=4096 count=1 iflag=direct 2> /dev/null | head -c 14`)).toBe('from elsewhere');
    await release(host(), '1');
    const reader = await startHelper(host(), '1', 'plain', 'yes');
    await expect(run(`dd if=/dev/zero of=${reader} bs=4096 count=1 conv=fsync`)).rejects.toThrow(
      /denied|not permitted|[Rr]ead-only/,
    );
    await release(host(), '1');
  });

  it('serves files while nodes crash and restart, the owner moves, and the volume grows', {
    timeout: DEVICE_TIMEOUT_MS,
  }, async () => {
    await cluster().createVolume('busy', '32M');
    const device = await startHelper(host(), '2', 'busy');
    const writer = await DeviceWriter.start(host(), device);
    await writer.progress(FILES);
    await cluster().killData('n1');
    await writer.progress(FILES);
    await cluster().migrate('busy', 'n2');
    await writer.progress(FILES);
    await cluster().killData('n2');
    await writer.progress(FILES);
    if (host().outlivesKeeper) {
      await signal('KILL', host(), '2');
      await writer.progress(FILES);
      await cluster().killData('n1');
      expect(await startHelper(host(), '2', 'busy'), 'the next keeper takes it up').toBe(device);
      await writer.progress(FILES);
    }
    await cluster().terminate('n1');
    await cluster().start('n1');
    await writer.progress(FILES);
    // Simulate the node closing the connection just before a write to it.
    await signal('PIPE', host(), '2');
    await cluster().json('volume', 'resize', 'busy', '--size', '48M');
    const sectors = () => host().run(`cat /sys/block/${device.slice(5)}/size`);
    await eventually('the device has grown', async () => (await sectors()) === String((48 * MIB) / 512));
    await writer.progress(FILES);
    expect(await writer.end()).toEqual([]);
    await signal('KILL', host(), '2');
    const next = await startHelper(host(), '2', 'busy');
    await host().run(`resize2fs -f ${next} && e2fsck -fn ${next}`);
    await release(host(), '2');
  });
}
