/** The main outages of mapped devices. device-outages.long.test.ts has the variants, and the `nbd` driver. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { DROP_OTHER_MOUNTS, MappedHost, volumeService } from '../../../chaos/process/mapped-host.ts';
import { mountAt } from '../../../src/integrations/host-device/mounts.ts';
import { ProcessFiles } from '../../../src/integrations/host-device/process-files.ts';
import { hasDeviceOpen, hasFilesOn, type ProcessTest } from '../../../src/integrations/host-shutdown/processes.ts';
import { loopsOn } from '../../../src/integrations/host-shutdown/stacked-loops.ts';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { MAIN_SCENARIOS } from '../support/device-outages/scenarios.ts';
import { atTestEnd, run } from '../support/processes.ts';

/** Runs a script in a mount namespace of its own, and then keeps its files open. Resolves to its pid. */
async function startContainer({ home }: MappedHost, script: string, ...args: readonly string[]): Promise<string> {
  const whole = `${DROP_OTHER_MOUNTS}; ${script} && echo && exec sleep infinity`;
  const child = spawn('unshare', ['--mount', 'sh', '-c', whole, home, ...args]);
  atTestEnd(async () => {
    child.kill('SIGKILL');
    await once(child, 'close');
  });
  await once(child.stdout, 'data');
  return String(child.pid);
}

async function pidsThat(matches: ProcessTest): Promise<string[]> {
  const files = await ProcessFiles.scan();
  const found: string[] = [];
  for (const pid of files.pids) if (await matches(files, pid)) found.push(pid);
  return found;
}

requireTools(['root', 'perl', 'losetup', 'mke2fs'])('a fuse device', () => {
  for (const [title, scenario] of Object.entries(MAIN_SCENARIOS))
    daemonTest(title, () => scenario({ atEnd: atTestEnd, driver: 'fuse' }));

  daemonTest('has its users found, and is unmapped, while a container has a file on a dead mount', async () => {
    const host = new MappedHost(atTestEnd, volumeService(await startCluster({ nodes: 1 })));
    const [dead] = [await host.createVolume('dead'), await host.createVolume('raw'), await host.createVolume('unused')];
    await host.createVolume('files', 'blank');
    const map = async (...args: string[]) => (await host.json(['map', ...args, '--driver', 'fuse'])).device;
    const [path, file, node] = [join(host.home, 'files'), join(host.home, 'file'), join(host.home, 'node')];
    await map('dead');
    const raw = await map('raw');
    await map('unused');
    await map('files', '--mount', path);
    for (const each of [file, node]) writeFileSync(each, '');
    // Only the container has a FUSE file system at `file`. Its server is the helper of a volume.
    await startContainer(host, 'mount --bind "$1" "$2" && exec 3<"$2"', join(host.directory, `${dead.id}.disk`), file);
    const reader = await startContainer(host, 'mount --bind "$1" "$2" && exec 3<"$2"', raw, node);
    const resident = await startContainer(host, 'mount --move "$1" /mnt && cd /mnt', path);
    const descriptor = openSync(join(path, 'open'), 'w');
    atTestEnd(async () => closeSync(descriptor));
    // As kubelet does for a block volume.
    await run('mount', ['--bind', raw, node]);
    atTestEnd(() => run('umount', ['--lazy', node]));
    const loop = (await run('losetup', ['--find', '--show', node])).trim();
    atTestEnd(() => run('losetup', ['--detach', loop]));
    const [server] = host.helpers(dead) as [number];
    process.kill(server, 'SIGSTOP');
    atTestEnd(async () => void process.kill(server, 'SIGCONT'));

    expect(await pidsThat(await hasDeviceOpen([raw]))).toEqual([reader]);
    const users = await pidsThat(hasFilesOn([(await mountAt(path))!]));
    expect(new Set(users)).toEqual(new Set([String(process.pid), resident]));
    expect(await loopsOn([raw])).toEqual([loop]);
    expect((await host.cli(['unmap', 'raw'])).stderr).toContain(`sleep (pid ${reader}) has it open`);
    await host.json(['unmap', 'unused']);
  });
});
