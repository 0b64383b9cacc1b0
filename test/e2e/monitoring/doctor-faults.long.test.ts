/** `archipelago doctor` under real faults, on the store `file`. */
import {
  appendFileSync,
  chmodSync,
  chownSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, it } from 'vitest';
import { prepareCluster } from '../../../chaos/process/cluster.ts';
import { PREVIOUS_LEVEL, previousLauncher } from '../../../chaos/process/released.ts';
import { fakeWallClock } from '../../../chaos/process/wall-clock.ts';
import { NbdClient } from '../../../src/nbd/client.ts';
import { versionOf } from '../../../src/registry/levels.ts';
import { pattern } from '../../contract/store-support.ts';
import { fillUp, mountSmall } from '../../support/small-disk.ts';
import { requireTools } from '../../support/tools.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { applyRemedy, doctor, finding, problems } from '../support/doctor.ts';
import { atTestEnd, LAUNCHER, run, runBeside, runToEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const NOBODY = 65534;
const configOf = (cluster: Cluster, node: string) => join(cluster.directory, node, 'node.toml');

async function restart(cluster: Cluster, node: string): Promise<void> {
  await cluster.terminate(node);
  await cluster.start(node);
  await cluster.ready();
}

requireTools(['root', 'faketime', 'strace', 'setfacl'])('doctor', () => {
  it('reports clock skew from either node, an unresponsive node and a lost quorum', async () => {
    const cluster = await startCluster({ store: 'file' });
    cluster.surroundings.set('n2', await fakeWallClock('FAKETIME=-300'));
    await restart(cluster, 'n2');
    for (const node of ['n1', 'n2']) {
      expect(await problems(cluster, '--node', node)).toEqual([
        finding('warning', 'clock', /node n2 is (29\d|30\d) s behind/),
      ]);
    }

    cluster.signal('n2', 'SIGSTOP');
    await cluster.kill('n3');
    await eventually('n1 has no quorum', async () => !(await cluster.status('n1')).quorum, 60_000);
    expect(await problems(cluster)).toEqual([
      finding('error', 'node', 'Node n2 is unresponsive'),
      finding('error', 'node', 'Node n3 is down'),
      finding('error', 'quorum', '1 of 3 voters are up, and 2 are needed'),
      finding('unchecked', 'gc', 'recent changes'),
    ]);
  });

  it("finds a slow log disk, and the front's own file limit", async () => {
    const cluster = await startCluster({ store: 'file', nodes: 1 });
    await cluster.terminate('n1');
    await cluster.startFront('n1');
    await cluster.start('n1');
    await cluster.ready();
    const { control, data } = (await cluster.status()).nodes[0]!.pids;
    const front = (await run('ps', ['-o', 'ppid=', '-p', String(data[0])])).trim();
    await run('prlimit', ['--pid', front, '--nofile=512:512']);
    expect(await problems(cluster)).toEqual([finding('warning', 'file-limits', ': 512 in the front process.')]);

    const syncs = 'fsync,fdatasync';
    void runBeside('strace', [
      '-f',
      '-qq',
      '-o',
      '/dev/null',
      '-e',
      `trace=${syncs}`,
      '-e',
      `inject=${syncs}:delay_exit=400ms`,
      '-p',
      String(control),
    ]);
    const isTraced = (thread: string) =>
      !readFileSync(`/proc/${control}/task/${thread}/status`, 'utf8').includes('TracerPid:\t0');
    await eventually('strace has attached', () => readdirSync(`/proc/${control}/task`).every(isTraced));
    for (const name of ['a', 'b', 'c']) await cluster.createVolume(name, '1M');
    expect(await doctor(cluster)).toContainEqual(finding('warning', 'log-disk', 'The log disk of node n1 is slow'));
  });

  it('follows an upgrade: old nodes, mixed versions, and a feature level that is not raised', async () => {
    const previous = await previousLauncher();
    const cluster = await startCluster({ store: 'file', launcher: previous });
    cluster.surroundings.set('n3', ['prlimit', '--nofile=1024:1024']);
    await restart(cluster, 'n3');
    cluster.surroundings.clear();
    cluster.launcher = LAUNCHER;
    const isOld = (node: string) =>
      finding('warning', 'versions', `Node ${node} runs version ${versionOf(PREVIOUS_LEVEL)}`);
    const lowLimit = finding(
      'warning',
      'file-limits',
      'Node n3 has a low limit of open files: 1024 in the control process',
    );
    expect(await problems(cluster)).toEqual([...cluster.names.map(isOld), lowLimit]);

    await restart(cluster, 'n2');
    expect(await problems(cluster)).toEqual([
      isOld('n1'),
      isOld('n3'),
      finding('warning', 'versions', /mixed versions: [\d.]+ on n1 and n3; [\d.]+ on n2/),
      lowLimit,
    ]);

    for (const node of ['n1', 'n3']) await restart(cluster, node);
    expect(await problems(cluster)).toContainEqual(
      finding('warning', 'versions', `The upgrade is not finished: the feature level is ${PREVIOUS_LEVEL}`),
    );
    for (const node of cluster.names) await cluster.jsonVia(node, 'cluster', 'upgrade', '--finish');
    expect(await problems(cluster)).toEqual([]);
  });

  it('finds garbage collection disabled, failing and suspended', async () => {
    const cluster = await startCluster({ store: 'file', nodes: 1 });
    appendFileSync(configOf(cluster, 'n1'), '\n[gc]\nintervalMs = 0\n');
    await restart(cluster, 'n1');
    for (const name of ['gone', 'disk']) await cluster.createVolume(name, '8M');
    const guest = await NbdClient.connect(cluster.uri('disk', 'n1'));
    await guest.write(0, pattern(1, 4096));
    await guest.close();
    await cluster.json('volume', 'snapshot', 'disk', 'kept');
    await cluster.json('volume', 'rm', 'gone');
    expect(await problems(cluster)).toEqual([
      finding('warning', 'gc', 'disabled on the leader, n1, and removed data awaits it'),
    ]);

    await cluster.down();
    const pages = readdirSync(join(cluster.directory, 'store/pages'), { recursive: true, withFileTypes: true }).filter(
      (entry) => entry.isFile(),
    );
    const saved = new Map(
      pages.map(({ parentPath, name }) => [join(parentPath, name), readFileSync(join(parentPath, name))]),
    );
    for (const [path, bytes] of saved) writeFileSync(path, Buffer.alloc(bytes.length, 7));
    await cluster.up();
    expect((await cluster.cli(['gc', 'run'])).status).not.toBe(0);
    expect(await problems(cluster)).toEqual([
      finding('warning', 'gc', 'The last garbage collection failed'),
      finding('warning', 'gc', 'removed data awaits it'),
    ]);
    for (const [path, bytes] of saved) writeFileSync(path, bytes);
    await cluster.json('gc', 'run');

    await cluster.down();
    await cluster.json('node', 'recover', '--config', configOf(cluster, 'n1'), '--i-accept-loss');
    await cluster.up();
    expect(await problems(cluster)).toEqual([finding('warning', 'gc', 'Garbage collection is suspended')]);
    await cluster.json('gc', 'adopt');
    await cluster.json('gc', 'run');
    expect(await problems(cluster)).toEqual([]);
  });

  it('finds a store that is nearly full, missing, or closed to the user of the node, and changes nothing', async () => {
    const disk = mountSmall('tmpfs', 256 << 20, atTestEnd);
    const store = join(disk, 'store');
    const cluster = await prepareCluster(atTestEnd);
    await cluster.up('--nodes', '1', '--store-directory', store);
    fillUp(join(disk, 'filler'));
    await run('truncate', ['--size=-8M', join(disk, 'filler')]);
    await eventually('the node sees it', async () => ((await cluster.status()).store.availableBytes ?? 0) < 16 << 20);
    expect(await doctor(cluster)).toContainEqual(
      expect.objectContaining({ check: 'space', finding: expect.stringMatching(/^The store is (nearly )?full/) }),
    );
    rmSync(join(disk, 'filler'));
    await cluster.down();

    const listing = () => run('find', [cluster.directory, disk, '-printf', '%p %s %m %C@\\n']);
    const before = await listing();
    expect((await problems(cluster)).map(({ check }) => check)).toEqual(['node', 'node']);
    expect(await listing()).toBe(before);

    renameSync(store, `${store}-moved`);
    expect(await problems(cluster)).toContainEqual(finding('error', 'store', `There is no store in ${store}`));
    renameSync(`${store}-moved`, store);
    chownSync(join(cluster.directory, 'n1/identity.key'), NOBODY, NOBODY);
    expect(await problems(cluster)).toContainEqual(
      finding('error', 'store', `The node's user (${NOBODY}) cannot write to the store`),
    );
    appendFileSync(configOf(cluster, 'n1'), 'nonsense');
    expect(await problems(cluster)).toContainEqual(finding('error', 'node', 'The configuration does not load'));
  });

  it('finds sockets that their group cannot use, and its remedies repair them', async () => {
    const cluster = await startCluster({ store: 'file', nodes: 1 });
    const { nbdSocket } = cluster.node('n1');
    const config = readFileSync(configOf(cluster, 'n1'), 'utf8').replace('[nbd]\n', '');
    writeFileSync(configOf(cluster, 'n1'), `${config}\n[nbd]\ngroup = "${NOBODY}"\n`);
    await restart(cluster, 'n1');
    chownSync(nbdSocket, 0, 0);
    chmodSync(nbdSocket, 0o600);
    let found = await problems(cluster);
    expect(found).toEqual([
      finding('warning', 'sockets', '0600 instead of 0660'),
      finding('warning', 'sockets', `belongs to group 0 instead of '${NOBODY}'`),
      finding('warning', 'sockets', 'is unreachable for its group'),
    ]);
    // Each round opens one more directory on the path.
    for (
      let round = 0;
      found.length > 0 && round < nbdSocket.split('/').length;
      round++, found = await problems(cluster)
    ) {
      for (const each of found) await applyRemedy(each, /^(chmod|chgrp|setfacl)/);
    }
    expect(found).toEqual([]);
    await run('setpriv', [`--reuid=${NOBODY}`, `--regid=${NOBODY}`, '--clear-groups', 'test', '-w', nbdSocket]);
    rmSync(nbdSocket);
    expect(await problems(cluster)).toEqual([finding('error', 'sockets', `${nbdSocket} is missing`)]);
  });

  it('exits 0 for the cluster of an ordinary user, and 1 for a user who has no access to it', async () => {
    const home = mountSmall('tmpfs', 1 << 30, atTestEnd);
    chmodSync(dirname(home), 0o755);
    const as = (uid: number, ...args: string[]) =>
      runToEnd('setpriv', [`--reuid=${uid}`, `--regid=${uid}`, '--clear-groups', process.execPath, LAUNCHER, ...args], {
        directory: home,
        environment: { ARCHIPELAGO_RUN_DIR: home, PATH: '/usr/bin:/bin' },
      });
    expect(await as(NOBODY, 'doctor')).toMatchObject({
      status: 1,
      stdout: expect.stringContaining('ERROR [node] Found no running node'),
    });
    atTestEnd(() => as(NOBODY, 'down'));
    expect(await as(NOBODY, 'up', '--detach', '--nodes', '1')).toMatchObject({ status: 0 });
    expect(statSync(join(home, 'archipelago-data')).uid).toBe(NOBODY);
    expect(await as(NOBODY, 'doctor')).toMatchObject({
      status: 0,
      stdout: expect.stringContaining('No problems found'),
    });
    expect(await as(NOBODY - 1, 'doctor')).toMatchObject({
      status: 1,
      stdout: expect.stringMatching(/ERROR \[sockets\] .*no permission/i),
    });
  });
});
