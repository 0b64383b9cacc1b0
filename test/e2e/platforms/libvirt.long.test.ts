/**
 * The hypervisor's group has access to the disks but not to the cluster. libvirt runs a guest as a user of that group,
 * and migrates it to another node. Two libvirt daemons represent two hosts.
 */
import { chmodSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { bootSector, problemsOfDisk, problemsOfReports, SECTOR_BYTES } from '../../../chaos/process/qemu/guest.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { requireTools } from '../../support/tools.ts';
import { temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { as, domain, HYPERVISORS, numbersIn, startLibvirt } from '../support/libvirt.ts';
import { runToEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

/** A group without members. */
const OTHERS = 'games';
/** The number of writes that the guest completes on each host. */
const STAY = 50;

async function sizeSeenBy(group: string, socket: string): Promise<string> {
  const { status, stdout, stderr } = await runToEnd(
    'setpriv',
    as(group, 'nbdinfo', '--size', `nbd+unix:///disk?socket=${socket}`),
  );
  return status === 0 ? stdout.trim() : stderr;
}

/** Returns a function that appends lines to the node's original configuration, replacing those of earlier calls. */
function configurer(cluster: Cluster, node: string): { file: string; configure: (lines: string) => void } {
  const file = join(cluster.directory, node, 'node.toml');
  const before = readFileSync(file, 'utf8');
  return { file, configure: (lines) => writeFileSync(file, `${before}\n${lines}\n`) };
}

requireTools(['root', 'setpriv', 'nbdinfo', 'libvirtd', 'virsh', 'qemu-system-x86_64'])(
  'a hypervisor on a node',
  () => {
    it('accesses disks through its group, and migrates a guest to another node', async () => {
      const cluster = await startCluster({ nodes: 3 });
      await cluster.json('volume', 'create', 'disk', '--size', '64M', '--block-size', '64K');
      const client = await NbdClient.connect(cluster.uri('disk', 'n1'));
      await client.write(0, bootSector(), { fua: true });
      await client.close();
      const directory = temporaryDirectory();
      // Several users create files here.
      chmodSync(directory, 0o777);
      const socket = join(directory, 'run', 'nbd.sock');
      const n1 = configurer(cluster, 'n1');
      await cluster.terminate('n1');

      n1.configure(`[nbd]\nsocket = "${socket}"\ngroup = "no-such-group"`);
      expect(await cluster.cli(['node', 'start', '--config', n1.file])).toMatchObject({
        error: { code: 'not-found', message: "there is no group 'no-such-group' on this host" },
      });

      // The front keeps running, and must still apply a change of the group.
      await cluster.startFront('n1');
      n1.configure(`[nbd]\nsocket = "${socket}"\ngroup = "${OTHERS}"`);
      await cluster.up();
      expect(await sizeSeenBy(HYPERVISORS, socket)).toContain('Permission denied');
      expect(await sizeSeenBy(OTHERS, socket)).toBe(`${64 * 2 ** 20}`);
      await cluster.terminate('n1');
      n1.configure(`[nbd]\nsocket = "${socket}"\ngroup = "${HYPERVISORS}"\n[http]\ngroup = "${HYPERVISORS}"`);
      await cluster.up();
      expect(await sizeSeenBy(OTHERS, socket)).toContain('Permission denied');
      // The group cannot enter the node's directory, and the node logs that.
      const log = readFileSync(join(cluster.directory, 'n1', 'node.log'), 'utf8').split('\n');
      expect(log.filter((line) => line.includes('cannot get to it'))).toEqual([expect.stringContaining('admin.sock')]);

      // The other node keeps its default socket path, which is opened to all users.
      const { nbdSocket } = cluster.node('n2');
      for (let each = nbdSocket; each !== tmpdir(); each = dirname(each)) chmodSync(each, 0o777);
      const [source, target] = await Promise.all([startLibvirt(directory, 1), startLibvirt(directory, 2)]);
      const [here, there] = [await domain(cluster, 'n1', directory), await domain(cluster, 'n2', directory)];
      await source.virsh('define', here.file);
      await source.virsh('start', 'guest');
      await eventually('the guest writes', () => numbersIn(here.serial).length > STAY);
      const stream = `unix://${join(directory, 'migration.sock')}`;
      await source.virsh('migrate', '--live', '--xml', there.file, '--migrateuri', stream, 'guest', target.uri);
      const before = numbersIn(here.serial).length;
      await eventually(
        'the guest continues on the other host',
        () => numbersIn(here.serial, there.serial).length > before + STAY,
      );
      await cluster.migrate('disk', 'n2');
      await target.virsh('destroy', 'guest');
      const reports = numbersIn(here.serial, there.serial).map((text) => ({ text, atMs: 0 }));
      expect(problemsOfReports(reports)).toEqual([]);
      const reader = await NbdClient.connect(cluster.uri('disk', 'n3'));
      expect(
        problemsOfDisk(Buffer.from(await reader.read(0, (reports.length + 64) * SECTOR_BYTES)), reports.length),
      ).toEqual([]);
      await reader.close();
    });
  },
);
