/** Runs the command blocks of docs/guides/openstack.md. The tests build on each other. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { Ending } from '../../../../chaos/process/ending.ts';
import type { Finding } from '../../../../src/api/host/doctor.ts';
import { stepsOf } from '../../support/guide.ts';
import { sleep } from '../../support/wait.ts';
import { GUIDE, INSTALLATION, type OpenStackCloud } from './cloud.ts';
import { type Console, expectWriting, locate, type Placement, writesOf } from './server.ts';

const MIB = 2 ** 20;
const OTHERS = Array.from({ length: 9 }, (_, index) => `other${index}`);

export function testGuide(getCloud: () => OpenStackCloud): void {
  const ending = new Ending();
  const followed = new Set(INSTALLATION);
  let cloud: OpenStackCloud;
  let web: Placement;

  const follow = (title: string) => {
    followed.add(title);
    return cloud.follow(title);
  };
  const find = async (name: string) => {
    const server = await locate(cloud, name);
    ending.add(() => server.console.close());
    return server;
  };
  const virsh = (server: Placement, command: string, ...rest: string[]) =>
    cloud.host(server.node).run(`virsh ${command} ${server.id} ${rest.join(' ')}`);
  const waitForStatus = (kind: string, name: string, status: string) =>
    cloud.waitUntil(`${name} is ${status}`, `openstack ${kind} show ${name} -f value -c status | grep -x ${status}`);

  beforeAll(() => {
    cloud = getCloud();
  });
  afterAll(() => ending.run());

  it('gives settings in which `doctor` finds no fault', async () => {
    for (const node of [1, 2, 3]) {
      const { findings }: { findings: Finding[] } = JSON.parse(
        (await cloud.host(node).try('archipelago doctor --json')).stdout,
      );
      expect(findings.filter(({ check }) => check === 'openstack')).toEqual([]);
    }
  });

  it('boots ten volumes from an image of 1 GiB, which add less than 16 MiB', async ({ annotate }) => {
    followed.add('Boot from an image');
    const [upload, create, wait, boot] = stepsOf('Boot from an image', GUIDE);
    const typeForAll = async (step: typeof create) => {
      for (const name of ['web', ...OTHERS])
        await cloud.type({ host: step!.host, command: step!.command.replaceAll('web', name) });
    };
    await cloud.createImageFile('debian.raw');
    await cloud.type(upload!);
    const before = await cloud.poolBytes();
    expect(before).toBeGreaterThan(1020 * MIB);
    await typeForAll(create);
    await typeForAll(wait);
    const added = (await cloud.poolBytes()) - before;
    await annotate(`ten volumes added ${added} bytes`);
    expect(added).toBeLessThan(16 * MIB);
    await typeForAll(boot);
    for (const name of OTHERS) await expectWriting(cloud, await find(name));
    await cloud.run(`openstack server delete --wait ${OTHERS.join(' ')}`);
    web = await find('web');
    await expectWriting(cloud, web);
    expect(await cloud.host(web.node).run('ps -C qemu-system-x86_64 -o user:20=')).toBe('libvirt-qemu');
  });

  it('grows the volume of a running guest', async () => {
    await follow('Grow a volume');
    const script = `ssh host${web.node} virsh domblkinfo ${web.id} vda | grep -E '^Capacity: +${3 * 1024 * MIB}$'`;
    await cloud.waitUntil('QEMU has the new size', script);
    await expectWriting(cloud, web);
  });

  it('keeps the guest running through a restart and a crash of its node', async () => {
    for (const verb of ['restart', 'kill --signal=KILL']) {
      await cloud.host(web.node).run(`systemctl ${verb} archipelago@n${web.node}`);
      await expectWriting(cloud, web);
      await cloud.waitForVoters();
    }
  });

  it('adds a volume to the running guest', async () => {
    await cloud.run('openstack server add volume web other0-root');
    await waitForStatus('volume', 'other0-root', 'in-use');
    expect(await virsh(web, 'domblkinfo', 'vdb')).toMatch(new RegExp(`Capacity: +${2 * 1024 * MIB}\n`));
  });

  it('migrates the writing guest, and back', async () => {
    const earlier: Console[] = [];
    for (const _ of ['there', 'back']) {
      const source = web;
      earlier.push(source.console);
      await follow('Migrate a server');
      web = await find('web');
      expect(web.node).not.toBe(source.node);
      const owner = `archipelago volume info ${web.volume} --json | tr -d ' \\n' | grep '"owner":{[^}]*"n${web.node}"'`;
      await cloud.waitUntil('the ownership has moved', owner);
      await expectWriting(cloud, web, ...earlier);
    }
  });

  it('evacuates a host whose guest still runs, and fences that guest', async () => {
    const old = web;
    await cloud.host(old.node).run('systemctl stop nova-compute');
    await follow('Evacuate a host');
    web = await find('web');
    expect(web.node).not.toBe(old.node);
    await expectWriting(cloud, web);
    const acknowledged = writesOf(old.console);
    expect(writesOf(web.console)[0]).toBeGreaterThan(acknowledged.at(-1)!);
    await cloud.host(old.node).run(`systemctl restart archipelago-front@n${old.node} archipelago@n${old.node}`);
    await sleep(10_000);
    expect(await virsh(old, 'domstate')).toBe('running');
    expect(writesOf(old.console)).toEqual(acknowledged);
    await expectWriting(cloud, web);

    await cloud.host(old.node).run('systemctl start nova-compute');
    await cloud.waitUntil('Nova has removed the old guest', `! ssh host${old.node} pgrep qemu-system`);
    await cloud.waitUntil('the host is up', `openstack compute service set --up host${old.node} nova-compute`);
    await expectWriting(cloud, web);
  });

  it('turns a snapshot into an image that boots', async () => {
    const acknowledged = writesOf(web.console).at(-1)!;
    await follow('Turn a snapshot into an image');
    await waitForStatus('image', 'web-image', 'active');
    await cloud.run('openstack volume create --image web-image --size 3 copy-root');
    await waitForStatus('volume', 'copy-root', 'available');
    await cloud.run('openstack server create --flavor small --volume copy-root --no-network --wait copy');
    const copy = await find('copy');
    await expectWriting(cloud, copy);
    expect(writesOf(copy.console)[0]).toBeGreaterThan(acknowledged);
    await cloud.run(`cmp --ignore-initial=4M --bytes=1020M debian.raw \\
      <(archipelago volume export ${copy.volume} -)`);
    await cloud.run('openstack server delete --wait web copy');
  });

  it('has run every command block', () => {
    expect([...GUIDE].filter(([title, text]) => text.includes('```sh') && !followed.has(title))).toEqual([]);
  });
}
