/**
 * The host device drivers: FUSE with a loop device on this host, and the kernel's NBD client in a guest that has it.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  type DeviceHost,
  hostHere,
  hostInGuest,
  release,
  signal,
  startHelper,
} from '../../../chaos/process/devices.ts';
import { type AtEnd, Ending } from '../../../chaos/process/ending.ts';
import { DEVICE_TIMEOUT_MS, describeHostDevice } from '../../contract/host-device.ts';
import { requireTools } from '../../support/tools.ts';
import { type Cluster, shareCluster } from '../support/cluster.ts';

interface Shared {
  readonly cluster: () => Cluster;
  readonly host: () => DeviceHost;
}

/** Starts a cluster and a device host that all tests of a suite share. */
function shareHost(start: (atEnd: AtEnd, cluster: Cluster) => DeviceHost | Promise<DeviceHost>): Shared {
  const cluster = shareCluster();
  let host: DeviceHost | null = null;
  const ending = new Ending();
  beforeAll(async () => {
    host = await start(ending.add, cluster());
  }, DEVICE_TIMEOUT_MS);
  afterAll(() => ending.run());
  return { cluster, host: () => host as DeviceHost };
}

requireTools(['root', 'perl', 'losetup', 'mke2fs'])('fuse', () => {
  const { cluster, host } = shareHost(hostHere);
  describeHostDevice(cluster, host);
});

requireTools(['qemu-system-x86_64', 'guest-packages', 'perl'])('nbd', () => {
  const { cluster, host } = shareHost(hostInGuest);
  describeHostDevice(cluster, host);

  it('skips devices that other programs use, and finds its own without a record', {
    timeout: DEVICE_TIMEOUT_MS,
  }, async () => {
    const { run, directory, server } = host();
    for (const name of ['theirs', 'one', 'two']) await cluster().createVolume(name, '8M');
    const [address, port] = server.split(':');
    await run(`nbd-client -N theirs ${address} ${port} /dev/nbd0 && echo theirs > /dev/nbd0`);
    const devices = [await startHelper(host(), '3', 'one'), await startHelper(host(), '4', 'two')];
    expect(devices).toEqual(['/dev/nbd1', '/dev/nbd2']);
    const score = await run(`cat /proc/$(sed -n 's/^keeper //p' ${directory}/3)/oom_score_adj`);
    expect(score, 'the device helper is exempt from the OOM killer').toBe('-1000');
    await run(`echo one > ${devices[0]} && head -c 6 /dev/nbd0 | grep theirs`);
    // Simulate a crash of the device helper right after the kernel created the device.
    await signal('KILL', host(), '3');
    await run(`rm ${directory}/3`);
    expect(await startHelper(host(), '3', 'one')).toBe(devices[0]);
    await run(`head -c 3 ${devices[0]} | grep one`);
    // Another program disconnects the device and reuses it for another volume.
    await run(
      `nbd-client -d ${devices[0]}; while [ -e ${directory}/3 ]; do sleep 0.1; done; ` +
        `nbd-client -N theirs ${address} ${port} ${devices[0]}`,
    );
    await release(host(), '4');
    await run(`head -c 6 ${devices[0]} | grep theirs && nbd-client -d ${devices[0]} && nbd-client -d /dev/nbd0`);
  });

  it('fails a request that was in flight when its node died, once the wait is ended, and for good', {
    timeout: DEVICE_TIMEOUT_MS,
  }, async () => {
    const { run, directory } = host();
    await cluster().createVolume('lost', '8M');
    const device = await startHelper(host(), '5', 'lost');
    cluster().signal('n1', 'SIGSTOP');
    await run(
      `(dd if=${device} of=/dev/null bs=4096 count=1 iflag=direct; ` +
        `echo $? > ${directory}/status) > /dev/null 2>&1 & true`,
    );
    await run(`until grep -q '[1-9]' /sys/block/${device.slice(5)}/inflight; do sleep 0.1; done`);
    await cluster().kill('n1');
    await run(`until grep -q waiting ${directory}/5.state; do sleep 0.1; done; test ! -e ${directory}/status`);
    await run(`(sleep 600 < ${device} > /dev/null 2>&1 & echo $! > ${directory}/user); sleep 1`);
    await signal('USR1', host(), '5');
    expect(await run(`until [ -s ${directory}/status ]; do sleep 0.1; done; cat ${directory}/status`)).toBe('1');
    await cluster().start('n1');
    await cluster().ready('n1');
    await run(`until grep -q failed ${directory}/5.state; do sleep 0.1; done`);
    await signal('KILL', host(), '5');
    expect(await startHelper(host(), '5', 'lost'), 'the next helper does not revive it').toBe(device);
    await expect(run(`sleep 3; dd if=${device} of=/dev/null bs=4096 count=1 iflag=direct`)).rejects.toThrow(/error/);
    await run(`kill $(cat ${directory}/user); while [ -e ${directory}/5 ]; do sleep 0.1; done`);
  });
});
