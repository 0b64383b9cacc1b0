/** Runs the guide to single files and instant recovery, with a guest that writes throughout its move. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { problemsOfDisk, problemsOfReports, resumingBootSector } from '../../../chaos/process/qemu/guest.ts';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd, runToEnd } from '../support/processes.ts';
import { follow, startReader } from '../support/reader.ts';
import { eventually } from '../support/wait.ts';

const TOOLS = ['root', 'qemu-system-x86_64', 'qemu-img', 'qemu-nbd', 'nbdfuse', 'mke2fs', 'debugfs', 'jq', 'swift'];
/** The guest writes to the sectors before the partition, which is the second half of the disk. */
const PARTITION_SECTORS = 65_536;

function partitionedBootSector(): Buffer {
  const sector = resumingBootSector();
  sector[450] = 0x83;
  for (const field of [454, 458]) sector.writeUInt32LE(PARTITION_SECTORS, field);
  return sector;
}

requireTools(TOOLS)('the guide to instant recovery', () => {
  daemonTest('copies a file, moves a running guest with all its writes, and restores a folder', async () => {
    const reader = startReader(await startCluster({ nodes: 1 }));
    const pathOf = (name: string) => join(reader.home, name);
    atTestEnd(() => runToEnd('umount', ['--lazy', pathOf('fs.raw')]));
    writeFileSync(pathOf('web.raw'), partitionedBootSector());
    // The file's last content is only in the journal, as in the backup of a running guest.
    await reader.type(`
      mkdir -p root/etc 2026; echo old > root/etc/hostname; head -c 8M /dev/urandom > root/data
      mke2fs -q -t ext4 -b 4096 -d root partition.raw 32M
      echo web > block; truncate -s 4K block 2026/cat.jpg 2026/dog.jpg
      printf 'jo\\njw -b %d block\\njc\\n' $(debugfs -R 'blocks /etc/hostname' partition.raw) |
        debugfs -w -f - partition.raw
      truncate -s 32M web.raw; cat partition.raw >> web.raw
      archipelago volume import web.raw web
      eval "$(archipelago account create anna | grep '^export ')"
      swift upload photos 2026
      archipelago backup create --all --to backups
      swift delete photos 2026/cat.jpg
      touch console.log`);
    const reports = () => readFileSync(pathOf('console.log'), 'latin1').split('\n').slice(0, -1);
    const awaitWrites = async () => {
      const before = reports().length;
      await eventually('the guest writes', () => reports().length >= before + 3, 120_000);
    };
    const restartExport = () =>
      reader.type(`
        id=$(jq -r .id backup.json)
        archipelago backup rm $id --from backups # fails
        kill -KILL $server; wait $server || true
        archipelago backup serve $id --from backups --listen backup.sock &> serve.log &
        server=$!`);
    await follow(reader, 'docs/guides/instant-recovery.md', {
      replace: { '/mnt/backups': pathOf('backups'), '-m 1G': '-m 16' },
      before: {
        'blockdev-mirror': () => awaitWrites().then(restartExport),
        'job-complete': awaitWrites,
        'backup ls': () => awaitWrites().then(() => reader.type('qmp stop')),
      },
    });
    expect(readFileSync(pathOf('hostname'), 'utf8')).toBe('web\n');
    await reader.type(`
      test ! -e backup.sock; test -z "$(find backups/restoring -name "*-$server-*")"
      qemu-img convert "$(archipelago volume uri web-new)" moved.raw
      cmp --ignore-initial 32M web.raw moved.raw`);
    const written = readFileSync(pathOf('moved.raw')).subarray(0, PARTITION_SECTORS * 512);
    expect(problemsOfReports(reports().map((text) => ({ text, atMs: 0 })))).toEqual([]);
    expect(problemsOfDisk(written, reports().length)).toEqual([]);
    expect(await reader.type('swift list photos')).toBe(
      '2026-old/cat.jpg\n2026-old/dog.jpg\n2026/cat.jpg\n2026/dog.jpg\n',
    );
  });
});
