/** `archipelago sync` and `objects` with other clients, a terminal and real file systems. */
import { randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { beforeAll, expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { shareCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { type S3Clients, s3Account } from '../support/s3.ts';

const DROP_ROOT = ['--bounding-set=-dac_override,-dac_read_search', '--inh-caps=-all'];

requireTools(['rclone', 's3cmd', 'script', 'setpriv', 'root', 'mkfs.exfat', 'mount.exfat-fuse'])('sync', () => {
  const cluster = shareCluster({ nodes: 1 });
  let demo: S3Clients;
  const path = (name: string) => join(cluster().directory, name);
  const words = (line: string) => [cluster().launcher, ...line.split(' ')];
  const archipelago = (line: string) => demo.run(process.execPath, ...words(line));
  const write = (root: string, files: Record<string, string>) => {
    for (const [name, content] of Object.entries(files)) {
      mkdirSync(dirname(path(`${root}/${name}`)), { recursive: true });
      writeFileSync(path(`${root}/${name}`), content);
    }
  };
  const read = (root: string) => {
    const files = readdirSync(path(root), { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
    const paths = files.map(({ parentPath, name }) => join(parentPath, name));
    return Object.fromEntries(paths.map((each) => [relative(path(root), each), readFileSync(each, 'utf8')]));
  };
  const large = () => randomBytes(3 << 20).toString('hex');

  beforeAll(async () => {
    demo = await s3Account(cluster(), 'demo');
  }, 120_000);

  for (const [client, remote, ...flags] of [
    ['rclone', 's3:rclone/', '--s3-upload-cutoff=5M'],
    ['s3cmd', 's3://s3cmd/'],
  ] as const)
    daemonTest(`${client} notices a change of a file that it has uploaded`, async () => {
      const target = { Bucket: client, Key: 'disk' };
      const TagSet = [{ Key: 'team', Value: 'blue' }];
      await demo.sdk.createBucket(target);
      write(client, { disk: large() });
      await demo.run(client, 'sync', `${client}/`, remote, ...flags);
      await demo.run(client, 'sync', remote, `${client}-mirror/`);
      await demo.sdk.putObjectTagging({ ...target, Tagging: { TagSet } });
      write(client, { disk: large() });
      await archipelago(`sync ${client} object:/demo/${client}`);
      await demo.run(client, 'sync', remote, `${client}-mirror/`);
      await demo.run('diff', '-rq', client, `${client}-mirror`);
      expect(await demo.sdk.getObjectTagging(target)).toMatchObject({ TagSet });
    });

  daemonTest('s3cmd and rclone --checksum notice a change of a file that only sync has uploaded', async () => {
    for (const disk of [large(), large()]) {
      write('own', { disk });
      await archipelago('sync own object:/demo/own');
      await demo.run('s3cmd', 'sync', 's3://own/', 'own-s3cmd/');
      await demo.run('rclone', 'sync', '--checksum', 's3:own', 'own-rclone');
      for (const mirror of ['own-s3cmd', 'own-rclone']) await demo.run('diff', '-rq', 'own', mirror);
    }
  });

  daemonTest('rclone bisync merges the changes of two machines, over Swift and S3', async () => {
    const bisync = async (...flags: string[]) => {
      await demo.run('rclone', 'bisync', 'desk', 'swift:team', ...flags);
      await demo.run('rclone', 'bisync', 'laptop', 's3:team', ...flags);
      await demo.run('rclone', 'bisync', 'desk', 'swift:team');
      await demo.run('diff', '-rq', 'desk', 'laptop');
    };
    write('desk', { same: '1', edited: '1', 'a/deleted': '1', both: '1', disk: large() });
    write('laptop', { own: '1' });
    expect(await archipelago('objects versioning object:/demo/team on')).toContain('is on.');
    await archipelago('sync desk object:/demo/team');
    await bisync('--resync');
    write('desk', { both: 'desk', new: '2' });
    write('laptop', { both: 'laptop', edited: '2' });
    rmSync(path('laptop/a/deleted'));
    write('third', { disk: large() });
    await archipelago('sync third object:/demo/team');
    await bisync();
    await demo.run('cmp', 'third/disk', 'desk/disk');
    const { disk: _, ...texts } = read('desk');
    expect(texts).toEqual({
      same: '1',
      own: '1',
      edited: '2',
      new: '2',
      'both..path1': 'laptop',
      'both..path2': 'desk',
    });

    const deleted = 'object:/demo/team/a/deleted';
    const [, { versionId }] = JSON.parse(await archipelago(`objects ls ${deleted} --versions --json`));
    await archipelago(`objects cp ${deleted} ${deleted} --version-id ${versionId}`);
    await archipelago('objects mv object:/demo/team/disk object:/demo/team/a/');
    await archipelago('objects rm object:/demo/team/own');
    await bisync();
    expect(readdirSync(path('desk/a'))).toEqual(['deleted', 'disk']);
    expect(await archipelago('sync desk object:/demo/team --delete')).toContain('Nothing to copy; 7 unchanged.');
  });

  daemonTest('asks on a terminal before it empties a destination', async () => {
    write('mount', { a: '12', b: '34', c: '56' });
    const line = 'sync mount object:/demo/asked --delete';
    expect(await archipelago(line)).toContain('Copied 3 files with 6 bytes, transferring 6 bytes.');
    for (const name of ['a', 'b', 'c']) rmSync(path(`mount/${name}`));
    const answer = (text: string) =>
      demo.run('sh', '-c', `echo ${text} | script -qc '${process.execPath} ${words(line).join(' ')}' /dev/null`);
    expect(await answer('')).toMatch(/Delete 3 files\?.*was not emptied/s);
    expect(await answer('y')).toContain('3 deleted');
  });

  daemonTest('deletes next to an unreadable lost+found, and nothing in it', async () => {
    const asUser = (line: string) => demo.run('setpriv', ...DROP_ROOT, process.execPath, ...words(line));
    write('drive', { kept: '1', gone: '2', 'lost+found/x': '3' });
    await archipelago('sync drive object:/demo/drive');
    rmSync(path('drive/gone'));
    await demo.run('chmod', '0', 'drive/lost+found');
    expect(await asUser('sync drive object:/demo/drive --delete')).toContain('1 deleted, 1 skipped');
    await archipelago('objects rm object:/demo/drive/lost+found --recursive');
    write('drive', { extra: '4' });
    await asUser('sync object:/demo/drive drive --delete');
    expect(read('drive')).toEqual({ kept: '1', 'lost+found/x': '3' });
  });

  daemonTest('follows a change of case on exFAT, and overwrites no other spelling', async () => {
    await demo.run('sh', '-c', 'truncate -s 16M usb.img && mkfs.exfat usb.img && mkdir usb');
    await demo.run('mount', '-o', 'loop', '-t', 'exfat-fuse', 'usb.img', 'usb');
    try {
      const mirror = async (flags = ' --delete') => {
        await archipelago('sync cased object:/demo/cased --delete');
        return archipelago(`sync object:/demo/cased usb${flags}`);
      };
      write('cased', { 'photos/a': '1', 'photos/deep/b': '2', été: '3' });
      await mirror();
      renameSync(path('cased/photos'), path('cased/Photos'));
      renameSync(path('cased/été'), path('cased/Été'));
      expect(await mirror()).toContain('transferring 0 bytes');
      write('cased', { 'Photos/a': '2', 'Photos/deep/b': '1' });
      expect(await mirror()).toContain('transferring 0 bytes');
      const before = read('cased');
      expect(read('usb')).toEqual(before);
      write('usb', { NOTE: 'own' });
      write('cased', { note: '4', été: '5', 'photos/a': '6', x: '7', X: '7' });
      await expect(mirror('')).rejects.toThrow(/4 paths failed.*ignores case/s);
      await expect(mirror(' --delete --exclude NOTE')).rejects.toThrow(/4 paths failed/);
      expect(read('usb')).toMatchObject({ ...before, NOTE: 'own' });
    } finally {
      await demo.run('umount', 'usb');
    }
  });
});
