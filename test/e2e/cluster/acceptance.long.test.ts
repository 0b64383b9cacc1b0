import { join } from 'node:path';
import { expect, it } from 'vitest';
import { filesBelow } from '../../../chaos/process/store-files.ts';
import { requireTools } from '../../support/tools.ts';
import { checksum, nbdsh, qemuIo, tryQemuIo } from '../support/clients.ts';
import { type ClusterStatus, shareCluster, type VolumeInfo } from '../support/cluster.ts';
import { run, runToEnd } from '../support/processes.ts';

const MIB = 1024 ** 2;
const GIB = 1024 ** 3;

const suite = requireTools(['qemu-io', 'nbdcopy', 'nbdinfo', 'nbdsh', 'python3-libnbd']);

suite('acceptance tests of the original Archipelago', () => {
  const cluster = shareCluster();
  const cli = (...args: string[]) => cluster().cli(args);
  const uri = (volume: string, node = 'n1') => cluster().uri(volume, node);
  /** Returns the exit status and error code of a command that must fail. */
  const failure = async (...args: string[]) => {
    const { status, error } = await cli(...args);
    return [status, error?.code];
  };
  /**
   * Returns the names of all block objects. GC may delete those of removed volumes at any time. Names are never reused.
   */
  const objects = () => new Set(filesBelow(join(cluster().directory, 'store', 'blocks')));
  const objectsSince = (before: ReadonlySet<string>) => [...objects()].filter((name) => !before.has(name)).length;

  it('1: every operation on a missing volume fails with not-found', async () => {
    const commands = [
      ['info', 'missing'],
      ['rename', 'missing', 'other'],
      ['resize', 'missing', '--size', '1G'],
      ['snapshot', 'missing', 'other'],
      ['clone', 'missing', 'other'],
      ['rm', 'missing'],
      ['uri', 'missing'],
      ['label', 'missing', 'a=b'],
      ['migrate', 'missing', '--to', 'n1'],
      ['check', 'missing'],
      ['export', 'missing', '/dev/null'],
    ];
    for (const command of commands) {
      const { status, error } = await cli('volume', ...command);
      expect([command, status, error?.code]).toEqual([command, 3, 'not-found']);
      expect(error?.message).toContain("'missing'");
    }
    for (const node of cluster().names) {
      const { status, stderr } = await runToEnd('nbdinfo', [uri('missing', node)]);
      expect(status).not.toBe(0);
      expect(stderr).toMatch(/missing|not found|unknown/i);
    }
    expect((await tryQemuIo(uri('missing'), 'write 0 4k')).status).not.toBe(0);
  });

  it('2: a name that exists, size 0 and a clone smaller than its source are refused', async () => {
    await cluster().createVolume('second', '8M');
    const before = await cluster().info('second');
    expect(await failure('volume', 'create', 'second', '--size', '16M')).toEqual([4, 'exists']);
    expect(await failure('volume', 'create', 'second-zero', '--size', '0')).toEqual([2, 'invalid-argument']);
    await cluster().json('volume', 'snapshot', 'second', 'second-then');
    expect(await failure('volume', 'clone', 'second-then', 'second-small', '--size', '4M')).toEqual([
      2,
      'invalid-argument',
    ]);
    expect(await failure('volume', 'clone', 'second-then', 'second')).toEqual([4, 'exists']);
    expect(await failure('volume', 'create', 'second-then', '--size', '8M')).toEqual([4, 'exists']);
    expect(await cluster().info('second')).toMatchObject({
      size: before.size,
      id: before.id,
      createdAt: before.createdAt,
    });
    const names = (await cluster().json<VolumeInfo[]>('volume', 'ls')).map(({ name }) => name);
    expect(names.filter((name) => name.startsWith('second'))).toEqual(['second', 'second-then']);
  });

  it('3: a removed volume rejects writes and removal, and a new volume of that name is empty', async () => {
    await cluster().createVolume('third', '8M', 'n1');
    await qemuIo(uri('third', 'n2'), 'write -P 3 0 8M', 'flush');
    const { id } = await cluster().json<VolumeInfo>('volume', 'rm', 'third');
    expect(await failure('volume', 'rm', 'third')).toEqual([3, 'not-found']);
    for (const node of cluster().names)
      expect((await tryQemuIo(uri('third', node), 'write -P 4 0 4k')).status).not.toBe(0);
    const anew = await cluster().createVolume('third', '8M');
    expect(anew.id).not.toBe(id);
    expect(anew.allocatedBytes).toBe(0);
    for (const node of cluster().names) await qemuIo(uri('third', node), 'read -P 0 0 8M');
    await qemuIo(uri('third', 'n3'), 'write -P 5 1M 4k', 'read -P 0 0 1M', 'read -P 5 1M 4k', 'read -P 0 1028k 7164k');
  });

  it('4: a new volume of 100 GiB reads as zeros and uses no space', async () => {
    const before = objects();
    await cluster().createVolume('fourth', '100G', 'n1');
    const samples = [0, 1, 4 * MIB - 1, 50 * GIB + 12_345, 100 * GIB - 3];
    const program = `for at in [${samples.join(',')}]:
  n = min(65536, h.get_size() - at)
  assert h.pread(n, at) == bytes(n), at
print(h.get_size())`;
    for (const node of cluster().names)
      expect((await nbdsh(uri('fourth', node), program)).trim()).toBe(String(100 * GIB));
    const map = JSON.parse(await run('nbdinfo', ['--map', '--json', uri('fourth')])) as {
      offset: number;
      length: number;
      type: number;
    }[];
    // Hole and zero.
    expect(map.map(({ type }) => type)).toEqual(map.map(() => 3));
    expect(map.reduce((sum, { length }) => sum + length, 0)).toBe(100 * GIB);
    expect((await cluster().info('fourth')).allocatedBytes).toBe(0);
    expect(objectsSince(before)).toBe(0);

    await qemuIo(
      uri('fourth'),
      `write -P 7 ${70 * GIB} 4k`,
      `read -P 0 ${70 * GIB - MIB} 1M`,
      `read -P 0 ${70 * GIB + 4096} 4M`,
    );
    expect(objectsSince(before)).toBe(1);
    expect((await cluster().info('fourth')).allocatedBytes).toBe(4 * MIB);
  });

  it('5: concurrent info requests and reads agree on all nodes', async () => {
    await cluster().createVolume('fifth', '16M', 'n2');
    await qemuIo(uri('fifth'), 'write -P 9 3M 6M');
    // Ownership may have moved to the writer's node.
    await cluster().migrate('fifth', 'n2');
    const infos = await Promise.all(
      [...cluster().names, ...cluster().names].map((node) => cluster().info('fifth', node)),
    );
    for (const info of infos) expect(info).toEqual({ ...infos[0], clients: info.clients });
    expect(infos[0]).toMatchObject({ size: 16 * MIB, allocatedBytes: 12 * MIB, owner: { node: 'n2' } });
    const read = [...cluster().names, ...cluster().names].map((node) => uri('fifth', node));
    expect(new Set(await Promise.all(read.map(checksum))).size).toBe(1);
    const maps = await Promise.all(Array.from({ length: 3 }, () => run('nbdinfo', ['--map', uri('fifth', 'n2')])));
    expect(maps[0]).toMatch(/ 0 +12582912 +0 +data\n +12582912 +4194304 +3 +hole,zero/);
    expect(maps).toEqual(Array(3).fill(maps[0]));
  });

  it('6: a remote volume can be read and written, but not past its end', async () => {
    await cluster().createVolume('sixth', '5M', 'n3');
    await qemuIo(uri('sixth', 'n3'), 'write -P 6 0 5M');
    await qemuIo(uri('sixth', 'n1'), 'read -P 6 0 5M');
    for (const node of ['n1', 'n3']) {
      // Disable the client's own bounds checks.
      const program = `h.set_strict_mode(0)
def refused(what, *args):
  try:
    what(*args)
  except nbd.Error as ex:
    return ex.errno
size = h.get_size()
print(refused(h.pwrite, b'x' * 512, size), refused(h.pwrite, b'x' * 1024, size - 512), refused(h.pread, 1024, size - 512), refused(h.pread, 1, 1 << 40))
print(h.pread(512, size - 512) == b'\\x06' * 512)`;
      expect((await nbdsh(uri('sixth', node), program)).trim().split('\n')).toEqual([
        'ENOSPC ENOSPC EINVAL EINVAL',
        'True',
      ]);
    }
    expect((await cluster().info('sixth')).size).toBe(5 * MIB);
  });

  it('7: seven concurrent first writes to one block create one object', async () => {
    await cluster().createVolume('seventh', '16M');
    await cluster().setWriters('seventh', 'many');
    const before = objects();
    const writes = Array.from({ length: 7 }, (_, place) =>
      qemuIo(uri('seventh', cluster().names[place % 3]), `write -P ${place + 1} ${4096 + place * 512} 512`),
    );
    await Promise.all(writes);
    expect(objectsSince(before)).toBe(1);
    await qemuIo(
      uri('seventh'),
      ...Array.from({ length: 7 }, (_, place) => `read -P ${place + 1} ${4096 + place * 512} 512`),
      'read -P 0 0 4k',
    );

    // The same with one client that has all seven writes in flight.
    const program = `size = 4096
done = [h.aio_pwrite(bytes([place + 1]) * size, 8 * 1024 * 1024 + place * size) for place in range(7)]
while h.aio_in_flight() > 0:
  h.poll(-1)
print(b''.join(bytes([place + 1]) * size for place in range(7)) == h.pread(7 * size, 8 * 1024 * 1024))`;
    expect((await nbdsh(uri('seventh', 'n2'), program)).trim()).toBe('True');
    expect(objectsSince(before)).toBe(2);
    expect((await cluster().info('seventh')).allocatedBytes).toBe(8 * MIB);
  });

  it('9: a snapshot is immutable, reserves its name, and rejects writes', async () => {
    await cluster().createVolume('ninth', '12M', 'n1');
    await qemuIo(uri('ninth'), 'write -P 1 0 6M');
    const before = await checksum(uri('ninth'));
    await cluster().json('volume', 'snapshot', 'ninth', 'ninth-then');
    await qemuIo(uri('ninth', 'n2'), 'write -P 2 1M 8M', 'write -z 0 512k', 'discard 4M 1M');
    for (const node of cluster().names) expect(await checksum(uri('ninth-then', node))).toBe(before);
    expect(await checksum(uri('ninth'))).not.toBe(before);
    expect(await failure('volume', 'snapshot', 'ninth', 'ninth-then')).toEqual([4, 'exists']);
    expect(await failure('volume', 'snapshot', 'ninth', 'ninth')).toEqual([4, 'exists']);
    expect(await failure('volume', 'resize', 'ninth-then', '--size', '1G')).toEqual([4, 'read-only']);
    expect(await failure('volume', 'snapshot', 'ninth-then', 'ninth-again')).toEqual([4, 'read-only']);
    for (const node of cluster().names) {
      expect((await nbdsh(uri('ninth-then', node), 'print(h.is_read_only())')).trim()).toBe('True');
      const program = `h.set_strict_mode(0)
for what in [lambda: h.pwrite(b'x' * 512, 0), lambda: h.zero(512, 0), lambda: h.trim(512, 0)]:
  try:
    what()
    print('done')
  except nbd.Error as ex:
    print(ex.errno)`;
      expect((await nbdsh(uri('ninth-then', node), program)).trim().split('\n')).toEqual(['EPERM', 'EPERM', 'EPERM']);
    }
    expect(await checksum(uri('ninth-then'))).toBe(before);
  });

  it('10: a larger clone is zero-padded, and its writes affect neither parent nor sibling', async () => {
    await cluster().createVolume('tenth', '6M', 'n1');
    await qemuIo(uri('tenth'), 'write -P 10 0 6M');
    await cluster().json('volume', 'snapshot', 'tenth', 'tenth-then');
    const clone = (name: string, ...args: string[]) =>
      cluster().json<VolumeInfo>('volume', 'clone', 'tenth-then', name, ...args);
    expect(await clone('tenth-large', '--size', '20M')).toMatchObject({
      origin: 'tenth-then',
      size: 20 * MIB,
      kind: 'volume',
    });
    await clone('tenth-sibling');
    const before = await Promise.all(['tenth', 'tenth-then', 'tenth-sibling'].map((name) => checksum(uri(name))));
    expect(new Set(before).size).toBe(1);
    for (const node of cluster().names) await qemuIo(uri('tenth-large', node), 'read -P 10 0 6M', 'read -P 0 6M 14M');
    await qemuIo(
      uri('tenth-large', 'n2'),
      'write -P 11 5M 2M',
      'write -P 12 18M 2M',
      'discard 0 1M',
      'read -P 0 0 1M',
      'read -P 10 1M 4M',
    );
    await qemuIo(
      uri('tenth-sibling', 'n3'),
      'write -P 13 512 512',
      'read -P 10 0 512',
      'read -P 13 512 512',
      'read -P 10 1k 5M',
    );
    const sibling = await checksum(uri('tenth-sibling'));
    await qemuIo(uri('tenth-large', 'n1'), 'read -P 11 5M 2M', 'read -P 0 7M 11M', 'read -P 12 18M 2M');
    expect(
      await Promise.all(['tenth', 'tenth-then', 'tenth-sibling'].map((name) => checksum(uri(name, 'n2')))),
    ).toEqual([...before.slice(0, 2), sibling]);
  });

  it('11: a renamed volume is found under its new name only, with its data, and can be snapshotted', async () => {
    await cluster().createVolume('eleventh', '8M', 'n2');
    await qemuIo(uri('eleventh'), 'write -P 11 2M 3M');
    const [before, { id }] = [await checksum(uri('eleventh')), await cluster().info('eleventh')];
    expect(await cluster().json('volume', 'rename', 'eleventh', 'eleven')).toMatchObject({ name: 'eleven', id });
    expect(await failure('volume', 'info', 'eleventh')).toEqual([3, 'not-found']);
    expect((await runToEnd('nbdinfo', [uri('eleventh')])).status).not.toBe(0);
    for (const node of cluster().names) expect(await checksum(uri('eleven', node))).toBe(before);
    await cluster().json('volume', 'snapshot', 'eleven', 'eleven-then');
    expect(await checksum(uri('eleven-then'))).toBe(before);
    expect(await failure('volume', 'rename', 'eleven', 'eleven-then')).toEqual([4, 'exists']);
    // The old name is free.
    await cluster().createVolume('eleventh', '8M');
    await qemuIo(uri('eleventh'), 'read -P 0 0 8M');
    expect(await checksum(uri('eleven'))).toBe(before);
  });

  it('8: block maps are unchanged after a restart', async () => {
    const shown = async () => {
      const volumes = await cluster().json<VolumeInfo[]>('volume', 'ls');
      const maps: [string, string, string][] = [];
      for (const { name, size } of volumes) {
        const sum = size > GIB ? '' : await checksum(uri(name));
        // Only the owner reports the allocation map.
        maps.push([name, sum, await run('nbdinfo', ['--map', uri(name, (await cluster().owner(name)) ?? 'n1')])]);
      }
      // Ownership does not survive a restart.
      return {
        volumes: (await cluster().json<VolumeInfo[]>('volume', 'ls')).map(({ owner: _, clients: __, ...rest }) => rest),
        maps,
      };
    };
    const before = await shown();
    expect(before.volumes.length).toBeGreaterThan(10);
    await cluster().down();
    await cluster().up();
    expect(await shown()).toEqual(before);
    expect((await cluster().json<ClusterStatus>('cluster', 'status')).volumes).toBe(before.volumes.length);
  });
});
