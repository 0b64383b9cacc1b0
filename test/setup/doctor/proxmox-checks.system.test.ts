import { existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { beforeEach, expect, it, vi } from 'vitest';
import { ManualClock } from '../../../chaos/sim/manual-clock.ts';
import type { Clock } from '../../../src/base/index.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { checkProxmox } from '../../../src/setup/doctor/proxmox-checks.ts';
import { WINDOWS_ENCODINGS } from '../../support/windows-text.ts';

const LIBRARY = 'usr/share/perl5/PVE';
const PLUGIN = `${LIBRARY}/Storage/Custom/ArchipelagoPlugin.pm`;
const PACKAGED = 'usr/share/archipelago/proxmox/PVE/Storage/Custom/ArchipelagoPlugin.pm';
const STORAGES = 'etc/pve/storage.cfg';
const GUESTS = 'etc/pve/nodes/pve1/qemu-server';
const NODE = 'srv/archipelago-data/n1';
const WITHOUT_DEVICES = 'archipelago: tank\n\tarchipelago-devices 0\n';
const DISK = 'scsi0: tank:vm-100-disk-0,size=8G';

let root: string;

function write(path: string, text = ''): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text, { mode: 0o755 });
}

const remove = (path: string) => rmSync(join(root, path), { recursive: true });
const program = (path: string, script: string) => write(`usr/${path}`, `#!/bin/sh\n${script}\n`);
const check = (clock: Clock = systemClock) => checkProxmox(clock, root);
const found = (severity: string, finding: string, reason = '', remedy = '') => ({
  check: 'proxmox',
  severity,
  finding: expect.stringContaining(finding),
  reason: expect.stringContaining(reason),
  remedy: expect.stringContaining(remedy),
});

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'pve-'));
  for (const file of [`${LIBRARY}/Storage.pm`, `${LIBRARY}/QemuServer/Blockdev.pm`, PACKAGED, `${NODE}/node.toml`])
    write(file);
  mkdirSync(dirname(join(root, PLUGIN)), { recursive: true });
  symlinkSync(join(root, PACKAGED), join(root, PLUGIN));
  write(STORAGES, 'dir: local\n\tdisable\n\narchipelago: tank\n\tcontent images\n\nnfs: nas\n\tnodes pve2\n');
  write(`${GUESTS}/100.conf`, `${DISK}\n`);
  symlinkSync('nodes/pve1', join(root, 'etc/pve/local'));
  program('bin/perl', '');
  program('bin/systemctl', 'echo pve-ha-lrm.service shutdown.target pve-guests.service');
  program('sbin/pvesm', "echo 'tank   archipelago     active   100   1   99   1.00%'");
  return () => rmSync(root, { recursive: true });
});

it('finds nothing on a working host, or without Proxmox', async () => {
  expect(await check()).toEqual([]);
  for (const path of [LIBRARY, 'etc']) remove(path);
  expect(await check()).toEqual([]);
});

it('notes that there is no storage yet', async () => {
  remove(STORAGES);
  expect(await check()).toEqual([found('note', 'no storage', '', 'pvesm add')]);
});

it('reports a missing plugin once, with the remedy for this installation', async () => {
  program('sbin/pvesm', '');
  remove(PLUGIN);
  expect(await check()).toEqual([found('error', 'lacks the plugin', 'deletes', 'dpkg-reconfigure')]);
  remove(PACKAGED);
  expect(await check()).toEqual([found('error', 'lacks the plugin', '', 'Debian package')]);
});

it("reports a copy of the plugin, and Proxmox's reason for refusing it", async () => {
  remove(PLUGIN);
  write(PLUGIN);
  program('bin/perl', 'echo API version too old >&2; exit 255');
  expect(await check()).toEqual([found('warning', 'overrides'), found('error', 'cannot load', 'API version too old')]);
});

it('reports each inactive storage with its own reason', async () => {
  write(STORAGES, 'archipelago: tank\n\n# comment\narchipelago: tank2\n# comment\n\tnodes pve2,pve1\n\tdisable 0\n');
  program(
    'sbin/pvesm',
    `echo "storage 'nas' is not online" >&2; echo "storage 'tank2': no quorum" >&2
    echo 'tank archipelago active 1 0 1 0%'; echo 'tank2 archipelago inactive 0 0 0 0%'`,
  );
  expect(await check()).toMatchObject([
    {
      severity: 'error',
      finding: 'The Proxmox VE storage tank2 is inactive on this host.',
      reason: "Its guests cannot start here. Storage 'tank2': no quorum.",
    },
  ]);
});

it.each(['disable', 'disable 1', 'nodes pve10,pve2'])('ignores a storage with `%s`', async (option) => {
  write(STORAGES, `archipelago: tank\n\tcontent images\n\t${option}\n`);
  program('sbin/pvesm', 'exit 1');
  expect(await check()).toEqual([]);
});

it.each([
  ['"r|/dev/zd.*|","r|/dev/rbd.*|"', true],
  ['"a|.*|","r|/dev/nbd.*|"', true],
  ['"r|/dev/zd.*|","r|/dev/nbd.*|"', false],
  ['"a|^/dev/sda|","r/.*/"', false],
  [`"r|${'x?'.repeat(60)}/dev/nbd.*|"`, false],
  ['"r|/dev/mapper/3[0-9a-f]{32}|","r|/dev/nbd.*|"', false],
  ['"r|/dev/nbd[0-9]{1,3}|"', true],
  [String.raw`"r|/dev/nbd\\d+|"`, true],
  [String.raw`"r|\\/dev\\/nbd|"`, false],
])('reports whether LVM scans host devices with the filter %s', async (rules, isScanned) => {
  program('sbin/lvmconfig', `printf %s 'global_filter=[${rules}]'`);
  expect(await check()).toEqual(isScanned ? [found('warning', 'LVM scans', '', 'global_filter')] : []);
});

it('names a rule of the LVM filter that it cannot evaluate', async () => {
  program('sbin/lvmconfig', `echo 'global_filter=["r|/dev/sd[|"]'`);
  expect(await check()).toMatchObject([
    { severity: 'unchecked', reason: expect.stringContaining("evaluate '/dev/sd[' in LVM's global_filter") },
  ]);
});

it('reports guests that would not wait for the node', async () => {
  program('bin/systemctl', 'echo pve-guests.service');
  expect(await check()).toEqual([found('warning', 'is not ordered before pve-ha-lrm.service.')]);
  remove(`${NODE}/node.toml`);
  expect(await check()).toEqual([found('warning', 'runs no node as a service')]);
});

it.each([
  [true, `machine: pc-q35-9.2+pve1\n${DISK}`],
  [true, 'machine: viommu=virtio,type=pc-i440fx-8.1\nvirtio3: cache=none,file=tank:vm-100-disk-0'],
  [true, `ostype: win11\n${DISK}`],
  [true, `ostype: w2k8\nmachine: q35\nmeta: creation-qemu=9.2.0,ctime=1\n${DISK}`],
  [false, `ostype: win11\nmeta: creation-qemu=10.0.2,ctime=1\n${DISK}`],
  [false, `ostype: win11\nmachine: pc-q35-10.0+pve1\n${DISK}`],
  [false, `ostype: l26\nmachine: q35\nmeta: creation-qemu=7.2.0\n${DISK}`],
  [false, `${DISK}\n\n[old]\nmachine: pc-q35-8.1\n${DISK}`],
  [false, `machine: pc-q35-8.1\ntemplate: 1\n${DISK}`],
  [
    false,
    'machine: pc-q35-8.1\nscsi0: tank2:vm-100-disk-0\nunused0: tank:vm-100-disk-1\ntpmstate0: tank:vm-100-disk-2',
  ],
  [false, 'machine: pc-q35-8.1\nide2: tank:vm-100-cloudinit,media=cdrom'],
])('warns of an old machine version (%s) in %j', async (isOld, config) => {
  write(`${GUESTS}/100.conf`, `${config}\n`);
  expect(await check()).toEqual([]);
  write(STORAGES, WITHOUT_DEVICES);
  expect(await check()).toEqual(isOld ? [found('warning', 'below 10.0: 100.', '', 'Raise')] : []);
});

it('warns of every VM on version 8, unless the storage uses host devices', async () => {
  remove(`${LIBRARY}/QemuServer`);
  write(STORAGES, WITHOUT_DEVICES);
  write(`${GUESTS}/1000.conf`, DISK);
  write(`${GUESTS}/200.conf`, DISK);
  expect(await check()).toEqual([
    found('warning', '100, 200, 1000.', '', 'Run `pvesm set tank --archipelago-devices 1`'),
  ]);
  write(STORAGES, 'archipelago: tank\n\tarchipelago-devices 1\n');
  expect(await check()).toEqual([]);
});

it('warns of the VMs that still run without host devices', async () => {
  const files = { 100: 'nbd:unix:/run/archipelago-proxmox/tank/nbd.sock', 101: '/run/archipelago-proxmox/tank/vm-1-a' };
  for (const [vmid, file] of Object.entries(files)) {
    write(`${GUESTS}/${vmid}.conf`, DISK);
    write(`run/qemu-server/${vmid}.pid`, `7${vmid}\n`);
    write(`proc/7${vmid}/cmdline`, `kvm\0-drive\0file=${file}\0`);
  }
  expect(await check()).toEqual([found('warning', 'used host devices: 100.', 'cannot reconnect', 'Migrate')]);
  remove('proc/7100');
  expect(await check()).toEqual([]);
});

it.each(WINDOWS_ENCODINGS)('reads files with %s like any other', async (_, encode) => {
  const storages = `${WITHOUT_DEVICES}\n# comment\narchipelago: off\n# comment\n\tcontent images\n\tdisable\n`;
  writeFileSync(join(root, STORAGES), encode(storages));
  writeFileSync(join(root, GUESTS, '100.conf'), encode(`machine: pc-q35-8.1\n${DISK}\n`));
  expect(await check()).toEqual([found('warning', 'below 10.0: 100.')]);
});

it.each([
  ['The storages', 'etc/pve/local'],
  ['The storages', STORAGES],
  ['The machine versions', `${GUESTS}/100.conf`],
  ['The status', 'usr/sbin/pvesm'],
  ['The boot order', 'usr/bin/systemctl'],
  ['The Proxmox VE plugin', 'usr/bin/perl'],
])('%s: unchecked if %s is unusable', async (subject, path) => {
  remove(path);
  mkdirSync(join(root, path));
  expect(await check()).toEqual([found('unchecked', subject)]);
});

it('leaves the status unchecked if pvesm fails or hangs', async () => {
  program('sbin/pvesm', 'echo ipcc_send_rec failed >&2; exit 255');
  expect(await check()).toEqual([found('unchecked', 'The status', 'ipcc_send_rec failed')]);

  const clock = new ManualClock();
  program('sbin/pvesm', `touch ${root}/started; exec sleep 1000`);
  const findings = check(clock);
  await vi.waitUntil(() => existsSync(join(root, 'started')), { timeout: 30_000 });
  clock.advance(30_000);
  expect(await findings).toContainEqual(found('unchecked', 'The status', 'did not end within 30 s'));
});
