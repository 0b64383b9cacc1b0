/** Whole nodes on kernel NFS, with the settings of the guide. The tests share one cluster, and run in order. */
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import { Ending } from '../../chaos/process/ending.ts';
import { bootUml, type UmlGuest } from '../../chaos/process/uml/guest.ts';
import { EXPORT, MOUNT, NFS_TOOLS, onHost, stopServer, UID } from '../../chaos/process/uml/nfs.ts';
import type { Finding } from '../../src/api/host/doctor.ts';
import { requireTools } from '../support/tools.ts';
import { BLOCKING_CALLS, DATA, GATEWAY, logOf, NfsCluster, socketOf, uriOf } from './cluster.ts';

const MIB = 2 ** 20;
/** The ranges of two writers. They share a block. */
const LOW = { start: 0, end: 6 * MIB };
const HIGH = { start: 6 * MIB, end: 12 * MIB };

const ending = new Ending();
let guest: UmlGuest;
let cluster: NfsCluster;
let volumes = 0;

async function createVolume(host: number, size = HIGH.end): Promise<string> {
  const name = `disk${++volumes}`;
  await cluster.api(host, 'POST', 'volumes', { name, size });
  return name;
}

const io = (host: number, volume: string, ...commands: string[]) =>
  guest.run(`qemu-io -f raw ${commands.map((command) => `-c '${command}'`).join(' ')} '${uriOf(host, volume)}'`);

/** Runs `doctor` as root. */
async function storeFindings(host: number): Promise<string[]> {
  const doctor = `archipelago doctor --json --config ${DATA}${host}/n${host}/node.toml`;
  const { findings } = JSON.parse((await guest.runToEnd(onHost(host, doctor))).stdout) as { findings: Finding[] };
  return findings.filter(({ check }) => check === 'store').map(({ severity, finding }) => `${severity}: ${finding}`);
}

requireTools([...NFS_TOOLS, 'qemu-io', 'curl'])('nodes on NFS', () => {
  beforeAll(async () => {
    guest = await bootUml(ending.add);
    cluster = new NfsCluster(guest);
    await cluster.create();
  }, 20 * 60_000);
  afterEach(async () => expect(await guest.run(`head -n 50 ${BLOCKING_CALLS}`)).toBe(''));
  afterAll(() => ending.run());

  it('serve volumes, objects and jobs although root is squashed', async () => {
    await expect(guest.run(onHost(1, `ls ${MOUNT}`))).rejects.toThrow('Permission denied');
    const volume = await createVolume(1);
    await cluster.writer('start', 'a', { uri: uriOf(1, volume), ...LOW });
    await cluster.api(1, 'POST', `volumes/${volume}/migrate`, { to: 'n2' });
    await cluster.api(1, 'POST', `volumes/${volume}/snapshot`, { name: `${volume}@1` });
    await cluster.writer('progress', 'a');
    await cluster.writer('stop', 'a', { uri: uriOf(3, volume) });
    await cluster.run(
      2,
      `eval "$(archipelago account create ${volume} | grep '^export ')"
      curl --silent --retry 150 --retry-delay 2 --retry-connrefused http://${GATEWAY}/info
      head -c 1M /dev/urandom >/tmp/image
      archipelago sync /tmp/image object:/${volume}/images
      archipelago volume clone object:/${volume}/images/image ${volume}-clone
      qemu-img compare /tmp/image '${uriOf(3, `${volume}-clone`)}'`,
    );
    await cluster.api(1, 'GET', 'usage/store');
  });

  it('fence a paused owner, while another program has the blocks open', async () => {
    const volume = await createVolume(2);
    await cluster.writer('start', 'a', { uri: uriOf(2, volume), ...LOW });
    await cluster.run(
      1,
      `for block in ${MOUNT}/blocks/*/*; do exec {fd}<$block; done
      setsid -f sh -c 'echo $$ >/run/test/reader; exec sleep infinity'`,
    );
    await cluster.signal(2, 'STOP');
    await cluster.writer('start', 'b', { uri: uriOf(1, volume), ...HIGH }).finally(() => cluster.signal(2, 'CONT'));
    for (const name of ['a', 'b']) await cluster.writer('progress', name);
    // A fence that renames over the block leaves the open file in `blocks` instead.
    await cluster.until(`ls ${EXPORT}/volumes/*/*/claims/.nfs*`);
    await cluster.api(1, 'POST', `volumes/${volume}/migrate`, { to: 'n3' });
    for (const name of ['a', 'b']) await cluster.writer('stop', name, { uri: uriOf(3, volume) });
    await guest.run('kill $(</run/test/reader)');
  });

  it('serve the volume of a lost leader before the server gives its host up', async () => {
    const lost = Number((await cluster.api<{ leader: string }>(1, 'GET', 'cluster')).leader.slice(1));
    const volume = await createVolume(lost);
    const uri = uriOf((lost % 3) + 1, volume);
    await cluster.writer('start', 'a', { uri: uriOf(lost, volume), ...LOW });
    await cluster.writer('pause', 'a');
    const lostMs = performance.now();
    await guest.run(`ip link set host${lost} down`);
    await cluster.signal(lost, 'STOP');
    await io((lost % 3) + 1, volume, 'read 0 4k', 'write -P 0 7M 4k', 'flush');
    console.log(`served again after ${((performance.now() - lostMs) / 1000).toFixed(1)} s`);
    await cluster.writer('verify', 'a', { uri });
    await cluster.writer('start', 'b', { uri, ...HIGH });
    await guest.run(`ip link set host${lost} up`);
    await cluster.signal(lost, 'CONT');
    await cluster.ready(lost);
    for (const name of ['b', 'a']) await cluster.writer('stop', name, { uri: uriOf(lost, volume) });
  });

  it('keep running while the server is down, and continue without an error after its restart', async () => {
    const [busy, idle] = [await createVolume(1), await createVolume(2)];
    await cluster.writer('start', 'a', { uri: uriOf(1, busy), ...LOW });
    const dataProcesses = () => guest.run(`cat ${DATA}?/n?/data.pid`);
    const before = await dataProcesses();
    const startServer = await stopServer(guest);
    const firstWrite = io(2, idle, 'write -P 7 0 64k', 'flush');
    try {
      for (const host of [1, 2, 3]) {
        const metrics = `curl -s --unix-socket ${socketOf(host)} http://localhost/metrics`;
        await cluster.until(`${metrics} | grep '^archipelago_store_silent.* 1$'`);
        await cluster.ready(host);
      }
    } finally {
      await startServer();
    }
    await firstWrite;
    await cluster.writer('progress', 'a');
    await cluster.writer('stop', 'a', { uri: uriOf(3, busy) });
    await io(3, idle, 'read -P 7 0 64k');
    expect(await dataProcesses()).toBe(before);
  });

  it('report a quota as no space, and recover through a removal', async () => {
    const [kept, filler] = [await createVolume(1), await createVolume(2, 64 * MIB)];
    await io(1, kept, 'write -P 1 0 64k');
    await guest.run(`setquota -u ${UID} 0 $(($(du -sk ${EXPORT} | cut -f 1) + 12000)) 0 0 /srv/nfs`);
    try {
      await expect(io(2, filler, 'write -P 2 0 32M')).rejects.toThrow('No space left on device');
      // A node starts, and takes a volume over, with the space of the reserve.
      await cluster.signal(3, 'KILL');
      await cluster.until(`! ${cluster.processesOf(3)}`);
      await cluster.start(3);
      await cluster.ready(3);
      await cluster.api(1, 'POST', `volumes/${kept}/migrate`, { to: 'n3' });
      await io(3, kept, 'read -P 1 0 64k', 'write -P 3 0 64k', 'flush');
      await cluster.api(2, 'DELETE', `volumes/${filler}?permanent=true`);
      await cluster.run(2, 'archipelago gc run --now');
      await cluster.until(`qemu-io -f raw -c 'write -P 4 4M 4M' '${uriOf(3, kept)}'`);
      await io(1, kept, 'read -P 3 0 64k', 'read -P 4 4M 4M');
    } finally {
      await guest.run(`setquota -u ${UID} 0 0 0 0 /srv/nfs`);
    }
  });

  it('doctor reports delegations for as long as the server grants them', async () => {
    // The server grants no delegation during the grace period that follows its restart.
    await guest.run('sysctl fs.leases-enable=1; echo Y >/proc/fs/lockd/nlm_end_grace');
    const findings = await storeFindings(1).finally(() => guest.run('sysctl fs.leases-enable=0'));
    expect(findings).toEqual([`warning: The NFS server of 10.0.0.254:${EXPORT} grants delegations.`]);
    expect(await storeFindings(1)).toEqual([]);
  });

  it('a node with an unsafe mount exits, and doctor names the options', async () => {
    await cluster.signal(3, 'KILL');
    await cluster.until(onHost(3, `umount ${MOUNT}`));
    await guest.run(onHost(3, `mount -o vers=4.2,soft,acregmin=0,acregmax=0 10.0.0.254:${EXPORT} ${MOUNT}`));
    await cluster.start(3);
    await cluster.until(`grep 'stopping: the mount .* shows old .*names.* has .soft.' ${logOf(3)}`);
    expect(await storeFindings(3)).toEqual(
      ['has `soft` instead of `hard`', 'lacks `noac`', 'lacks `lookupcache=none`'].map(
        (problem) => `error: The NFS mount ${MOUNT} ${problem}.`,
      ),
    );
  });
});
