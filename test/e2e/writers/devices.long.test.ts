/** `volume map` beside other clients. */
import { readFileSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { readRecord } from '../../../src/integrations/host-device/record.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo, temporaryDirectory, tryQemuIo } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { deviceHost } from '../support/one-writer/disks.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const PAGE = Buffer.alloc(4096, 1);
const inUse = { status: 4, stderr: expect.stringContaining('is attached for writing') };

requireTools(['root', 'perl', 'losetup', 'mke2fs', 'qemu-io'])('a mapped volume with one writer', () => {
  const cluster = shareCluster();
  const hosts = () => [deviceHost(cluster(), 'n1'), deviceHost(cluster(), 'n2')] as const;

  daemonTest('is not mapped or mounted beside a guest, whose writes continue', async () => {
    const [here, there] = hosts();
    await cluster().createVolume('guest', '128M');
    const guest = await NbdClient.connect(cluster().uri('guest', 'n1'));
    await guest.write(2 ** 20, PAGE);
    const mount = ['map', 'guest', '--mount', temporaryDirectory()];
    for (const host of [here, there]) expect(await host.tryVolume(...mount)).toMatchObject(inUse);
    expect(await there.tryVolume('map', 'guest')).toMatchObject(inUse);
    await here.volume('map', 'guest', '--read-only');
    const device = await there.volume('map', 'guest', '--incoming');
    expect(await there.volume('map', 'guest')).toBe(device);
    expect(await there.tryVolume(...mount)).toMatchObject(inUse);
    await guest.write(2 ** 20, PAGE);
    await guest.close();
  });

  daemonTest('replaces an outdated device once it is unused', async () => {
    const [here, there] = hosts();
    await cluster().createVolume('moved', '128M');
    const device = await here.volume('map', 'moved');
    await qemuIo(device, 'write -P 1 1M 4k');
    await qemuIo(await there.volume('map', 'moved', '--incoming'), 'write -P 2 1M 4k');
    const user = await open(device);
    const map = ['map', 'moved', '--incoming'];
    // A node omits a client's standing while the volume's owner is slow.
    await eventually('the map warns of the device', async () => {
      const { stdout, stderr } = await here.tryVolume(...map);
      expect(stdout).toBe(`${device}\n`);
      return stderr.includes('can no longer write');
    }).finally(() => user.close());
    await qemuIo(await here.volume(...map), 'read -P 2 1M 4k', 'write -P 3 1M 4k');
  });

  it('protects a mount across a restart of its node, until it is unmapped', async () => {
    const [here] = hosts();
    const { id } = await cluster().createVolume('mounted', '128M');
    const [path, uri] = [temporaryDirectory(), cluster().uri('mounted', 'n1')];
    await here.volume('map', 'mounted', '--mount', path);
    await cluster().terminate('n1');
    await cluster().up();
    const save = (text: string) => writeFileSync(join(path, 'file'), text, { flush: true });
    save('before');
    const intruder = tryQemuIo(uri, 'read 1M 4k', 'write 127M 4k');
    let hasEnded = false;
    void intruder.finally(() => (hasEnded = true));
    while (!hasEnded) await run('sh', ['-c', 'date >"$0/clock" && sync "$0/clock" && sleep 0.1', path]);
    expect((await intruder).status).not.toBe(0);
    save('after');
    await here.volume('unmap', 'mounted');
    await qemuIo(uri, 'write 127M 4k');

    await here.volume('map', 'mounted', '--mount', path);
    expect(readFileSync(join(path, 'file'), 'utf8')).toBe('after');
    process.kill((await readRecord(here.directory, id))!.helperPid, 'SIGKILL');
    await here.volume('unmap', 'mounted');
    await qemuIo(uri, 'write 127M 4k');
  });
});
