/** The store or a node's directory is unmounted, swapped or mounted again while the node runs. */
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { startGluster } from '../../../chaos/process/gluster.ts';
import { AdminClient } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo, temporaryDirectory } from '../support/clients.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { objectAccount } from '../support/object-account.ts';
import { atTestEnd, run, runToEnd } from '../support/processes.ts';
import { healthSays, remountUnderLoad, startOnRemovableDisk } from '../support/removable-disk.ts';
import { eventually, sleep } from '../support/wait.ts';
import { Writer } from '../support/writer.ts';

const suite = requireTools(['root', 'mke2fs', 'losetup', 'fsfreeze', 'qemu-io', 'glusterfs']);
const waits = (work: Promise<unknown>) => Promise.race([work.then(() => false), sleep(3000).then(() => true)]);

async function whileFrozen<Result>(mountPoint: string, work: () => Promise<Result>): Promise<Result> {
  await run('fsfreeze', ['--freeze', mountPoint]);
  try {
    return await work();
  } finally {
    await run('fsfreeze', ['--unfreeze', mountPoint]);
  }
}

/** Most writes create a block, so that they depend on an unflushed journal record. */
async function startWriter(cluster: Cluster): Promise<Writer> {
  await cluster.json('volume', 'create', 'disk', '--size', '256M', '--block-size', '64K');
  const writer = await Writer.start({
    uri: cluster.uri('disk', 'n1'),
    seed: 1,
    requestsPerSecond: 100,
    maxBytes: 8192,
  });
  await writer.progress(100);
  return writer;
}

suite('the store', () => {
  it('loses nothing in six unmounts under writes, snapshots and uploads', async () => {
    console.log(await remountUnderLoad(3, 6));
  });

  it('keeps unflushed writes if the data process dies while it is unmounted', async () => {
    const { cluster, path, mount, unmount } = await startOnRemovableDisk(1);
    const writer = await startWriter(cluster);
    await unmount();
    writer.expectTheEnd();
    await cluster.killData('n1');
    await healthSays(cluster, 'data-process-failing');
    await healthSays(cluster, `${path} was unmounted`);
    expect(readdirSync(path)).toEqual([]);
    await mount();
    await cluster.ready();
    await writer.verifyAndReattach();
    await writer.stop();
  });

  it('keeps unflushed writes if the node is stopped while it is unmounted', async () => {
    const { cluster, path, mount, unmount } = await startOnRemovableDisk(1);
    const writer = await startWriter(cluster);
    await unmount();
    writer.expectTheEnd();
    await cluster.down();
    await expect(cluster.up()).rejects.toThrow(`there is no store in ${path}`);
    expect(readdirSync(path)).toEqual([]);
    await mount();
    await cluster.up();
    await writer.verifyAndReattach();
    await writer.stop();
  });

  it('waits for a slow disk if the node is stopped while it is unmounted', async () => {
    const outer = join(temporaryDirectory(), 'outer');
    await run('mke2fs', ['-q', '-t', 'ext4', `${outer}.image`, '1G']);
    await run('mount', ['-o', 'loop,X-mount.mkdir', `${outer}.image`, outer]);
    atTestEnd(() => runToEnd('umount', ['--lazy', outer]));
    const { cluster, mount, unmount } = await startOnRemovableDisk(1, join(outer, 'disk'));
    const writer = await startWriter(cluster);
    await unmount();
    writer.expectTheEnd();
    const log = join(cluster.directory, 'n1', 'node.log');
    const { stopping } = await whileFrozen(outer, async () => {
      const stopping = cluster.down();
      await eventually('Raft has stopped', () => readFileSync(log).includes('does not show that this node'));
      await sleep(6000);
      return { stopping };
    });
    await stopping;
    await mount();
    await cluster.up();
    await writer.verifyAndReattach();
    await writer.stop();
  });

  it('is not mistaken for a snapshot of its disk', async () => {
    const { cluster, path, mount, unmount } = await startOnRemovableDisk(1);
    await cluster.createVolume('disk', '8M');
    const [uri, clone] = [cluster.uri('disk', 'n1'), `${cluster.directory}.clone`];
    await whileFrozen(path, () => run('cp', [`${cluster.directory}.image`, clone]));
    await qemuIo(uri, 'write -P 1 0 4k');
    await unmount();
    await run('mount', ['-o', 'loop', clone, path]);
    await healthSays(cluster, `${path} was replaced`);
    const writing = qemuIo(uri, 'write -P 2 4k 4k');
    expect(await waits(writing)).toBe(true);
    await unmount();
    await mount();
    await writing;
    await qemuIo(uri, 'read -P 1 0 4k', 'read -P 2 4k 4k');
  });

  it('continues on a new mount of its file server', async () => {
    const mounts = temporaryDirectory();
    const server = await startGluster(atTestEnd);
    const mount = async (directory: string, name: string) => {
      await server.mount(join(mounts, name));
      await run('ln', ['-sfn', join(mounts, name), join(directory, 'store')]);
    };
    const cluster = await startCluster({
      store: 'file',
      nodes: 1,
      prepare: (directory) => mount(directory, 'first'),
    });
    const [account, writer] = [await objectAccount(cluster), await startWriter(cluster)];
    const gateway = cluster.filesPid('n1');
    await mount(cluster.directory, 'second');
    await eventually('the data process is replaced', () => writer.disconnects > 0);
    await eventually('the gateway is replaced', () => cluster.filesPid('n1') !== gateway);
    await writer.progress(50);
    // The new gateway may not listen yet.
    const upload = () => account.status('PUT', 'box/new', new Uint8Array(100_000).fill(1)).catch(() => null);
    await eventually('uploads continue', async () => (await upload()) === 201);
    await writer.stop();
    await writer.verify();
  });
});

suite("a node's directory", () => {
  it('is not needed to flush the volumes at a stop', async () => {
    const { cluster, mount, unmount } = await startOnRemovableDisk(1);
    const writer = await startWriter(cluster);
    const raft = join(cluster.directory, 'n1', 'raft');
    renameSync(raft, `${raft}.away`);
    writer.expectTheEnd();
    await cluster.down();
    renameSync(`${raft}.away`, raft);
    // Like a reboot, a new mount keeps only flushed writes.
    await unmount();
    await mount();
    await cluster.up();
    await writer.verifyAndReattach();
    await writer.stop();
  });

  it.each(['an empty directory', 'a copy'])('commits nothing while %s has its place', async (substitute) => {
    const cluster = await startCluster({ store: 'file', nodes: 1 });
    const [home, away] = [join(cluster.directory, 'n1'), join(cluster.directory, 'away')];
    const dataPid = cluster.dataPid('n1')!;
    renameSync(home, away);
    if (substitute === 'a copy') await run('cp', ['-a', away, home]);
    else mkdirSync(home);
    const list = () => run('find', [home, '-printf', '%p %s %T@\\n']);
    const before = await list();
    const admin = new AdminClient(join(away, 'admin.sock'), systemClock);
    const health = async () => JSON.stringify(await admin.request('health', {}));
    await eventually('health names the directory', async () => (await health()).includes(`${home}/raft was`));
    const creating = admin.request('createVolume', { body: { name: 'disk', size: 1 << 20 } });
    expect(await waits(creating)).toBe(true);
    process.kill(dataPid, 'SIGKILL');
    await eventually('a restart is refused', () =>
      readFileSync(join(away, 'node.log')).includes('could not be started'),
    );
    expect(await list()).toBe(before);

    rmSync(home, { recursive: true });
    renameSync(away, home);
    await Promise.allSettled([creating]);
    await cluster.ready();
    await qemuIo(cluster.uri('disk', 'n1'), 'write -P 1 0 4k');
    await cluster.killAll();
    await cluster.up();
    await qemuIo(cluster.uri('disk', 'n1'), 'read -P 1 0 4k');
  });
});
