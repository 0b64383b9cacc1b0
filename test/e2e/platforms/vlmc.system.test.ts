/** Checks that `vlmc` has the arguments, output and exit statuses that scripts for the original Archipelago expect. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import { longOnly } from '../../support/long-only.ts';
import { requireTools } from '../../support/tools.ts';
import { qemuIo } from '../support/clients.ts';
import { shareCluster } from '../support/cluster.ts';
import { run, runToEnd } from '../support/processes.ts';

const PROGRAM = join(import.meta.dirname, '../../../bin/vlmc.js');
const red = (text: string) => `\x1b[31m${text}\x1b[0m\n`;

requireTools(['root', 'perl', 'losetup', 'qemu-io'])('vlmc', () => {
  const cluster = shareCluster();
  const mapped = () => join(cluster().directory, 'mapped');
  beforeAll(() => {
    mkdirSync(mapped());
    vi.stubEnv('ARCHIPELAGO_MAPPED', mapped());
  });
  afterAll(() => void vi.unstubAllEnvs());

  const at = async (node: string, ...words: string[]) => {
    const environment = { ARCHIPELAGO_SOCKET: cluster().node(node).adminSocket };
    const { status, stdout, stderr } = await runToEnd(PROGRAM, words, { environment });
    return { status, stdout, stderr };
  };
  const prints = async (words: string, stdout: string, node = 'n1') =>
    expect(await at(node, ...words.split(' ')), words).toEqual({ status: 0, stdout, stderr: '' });
  const fails = async (words: string, complaint: string, reason = /^$/, node = 'n1') =>
    expect(await at(node, ...words.split(' ')), words).toEqual({
      status: 255,
      stdout: red(complaint),
      stderr: expect.stringMatching(reason),
    });

  it('creates volumes, snapshots and clones', async () => {
    await prints('create volume1 --size 12', '');
    await qemuIo(cluster().uri('volume1', 'n1'), 'write -P 7 0 1M');
    await prints('info volume1', 'Volume volume1: size: 12582912\n');
    await prints('snapshot volume1 snapshot1', 'Snapshot name: snapshot1\n');
    await prints('create volume2 --snap snapshot1 -v0 --v0_size 12', '');
    await prints('create volume3 --snap snapshot1 -s 16', '');
    await qemuIo(cluster().uri('volume3', 'n2'), 'read -P 7 0 1M', 'read -P 0 1M 15M');
    await prints('ls', 'first\nsnapshot1\nvolume1\nvolume2\nvolume3\n');
    await prints('rename volume2 renamed', 'Renamed volume2 to renamed\n');
    await prints('resize -s 20 renamed', '');
    await prints('info renamed', 'Volume renamed: size: 20971520\n');
    await prints('hash snapshot1', 'Hash name: 7641e94c9582aa654b8e868e192ddef44f093c6e94c6d1e4fa1a453c9a8c37d6\n');
    await prints('rm renamed', '');
    await prints('remove volume3', '');
    await prints('-c /etc/archipelago/archipelago.conf list', 'first\nsnapshot1\nvolume1\n');

    await fails('create disk -s 1', 'Name should have at least len 6');
    await fails('create volume4', 'At least one of the size/snap args must be provided');
    await fails('create archip_volume -s 1', 'Invalid volume name');
    await fails('snapshot volume1 volume1_lock', 'Invalid snapshot name');
    await fails('create volume1 -s 1', 'vlmc creation failed', /"volume1" is taken/);
    await fails('info volume4', 'vlmc info failed', /volume4/);
    await fails('hash volume1', 'vlmc hash failed', /take a snapshot/);
    await fails('remove volume4', 'vlmc removal failed', /volume4/);
  });

  longOnly(it)('opens and locks for the host that it runs on', async () => {
    await prints('create opened -s 4', '');
    await prints('open opened', 'Volume opened\n');
    await prints('open opened', 'Volume opened\n');
    await fails('open opened', 'vlmc open failed', /n1/, 'n2');
    await prints('close opened', 'Volume closed\n');
    await fails('close opened', 'vlmc close failed', /./);
    await prints('lock opened', 'Volume locked\n', 'n2');
    await fails('unlock opened', 'vlmc unlock failed', /n2/);
    await prints('unlock -f opened', 'Volume unlocked\n');
    await prints('open opened', 'Volume opened\n');
    await prints('unlock opened', 'Volume unlocked\n');
    await prints('open opened', 'Volume opened\n');
    await prints('unlock -f opened', 'Volume unlocked\n', 'n2');
    await prints('open opened', 'Volume opened\n', 'n2');
    await prints('close opened', 'Volume closed\n', 'n2');
  });

  longOnly(it)('maps volumes as devices', async () => {
    await prints('showmapped', 'No volumes mapped\n\n');
    await prints('create device1 -s 16', '');
    const { status, stdout, stderr } = await at('n1', 'map', 'device1');
    expect([status, stdout, stderr]).toEqual([0, '', expect.stringMatching(/^\/dev\/\w+\d\n$/)]);
    const device = stderr.trim();
    await prints('showmapped', `id\timage\t\tdevice\n${/\d+$/.exec(device)}\tdevice1\t${device}\n`);
    await fails('map device1', `Volume device1 already mapped on device ${device}`);
    await fails('remove device1', `Volume device1 mapped on device ${device}`);
    await fails('rename device1 device2', 'Cannot rename a mapped resource');
    await run('mke2fs', ['-q', '-t', 'ext4', device]);
    const directory = join(cluster().directory, 'mounted');
    mkdirSync(directory);
    await run('mount', [device, directory]);
    await fails(`unmap ${device}`, `${device}: Device is mounted. Cannot unmap device.`);
    await run('umount', [directory]);
    await prints(`unmap ${device}`, '');
    await fails(`unmap ${device}`, `${device}: Device doesn't exist`);
    await fails('map device2', "device2: Cannot map volume 'device2'.", /device2/);
  });

  longOnly(it)('rejects invalid arguments', async () => {
    for (const [words, complaint] of [
      ['', 'vlmc: error: too few arguments'],
      ['create', 'vlmc create: error: too few arguments'],
      ['create volume5 -s x', "vlmc create: error: argument -s/--size: invalid int value: 'x'"],
      ['resize -s', 'vlmc resize: error: argument -s/--size: expected one argument'],
    ] as const) {
      const { status, stdout, stderr } = await at('n1', ...words.split(' ').filter((word) => word !== ''));
      expect([status, stdout, stderr.split('\n').at(-2)]).toEqual([2, '', complaint]);
    }
  });
});
