/** Stored objects with real clients, while the processes that serve them are killed. */
import { createHash, createHmac, randomBytes } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { authenticate, isGatewayUp, run } from '../support/object-clients.ts';
import { runBeside } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

interface Key {
  key: string;
  authUrl: string;
}

const MIB = 1 << 20;
const FILES = 150;

requireTools(['swift', 'rclone', 'curl'])('stored objects', () => {
  daemonTest('are written at one node and read at another while the owner of the object index is killed', async () => {
    const cluster = await startCluster();
    const home = cluster.directory;
    const { key } = await cluster.json<Key>('account', 'create', 'demo', '--user', 'anna');
    const bob = await cluster.json<Key>('account', 'create', 'other', '--user', 'bob');
    writeFileSync(join(home, 'key'), key);
    const urls: string[] = [];
    for (const node of cluster.names) {
      // This sets the same key again, only to get the node's URL.
      const { authUrl } = await cluster.jsonVia<Key>(
        node,
        'account',
        'key',
        'demo',
        '--user',
        'anna',
        '--key-file',
        join(home, 'key'),
      );
      await eventually(`${node} serves objects`, () => isGatewayUp(authUrl));
      urls.push(authUrl);
    }
    const [first, second, third] = urls as [string, string, string];
    const swift = (...args: string[]) => run('swift', ['-A', first, '-U', 'demo:anna', '-K', key, ...args]);
    const rclone = (url: string, ...args: string[]) => [
      '--config',
      '',
      '--swift-auth',
      url,
      '--swift-user',
      'demo:anna',
      '--swift-key',
      key,
      ...args,
    ];

    const tree = join(home, 'tree');
    const folders = ['a', 'b/c', 'é'];
    for (const folder of folders) mkdirSync(join(tree, folder), { recursive: true });
    for (let place = 0; place < FILES; place++)
      writeFileSync(join(tree, folders[place % 3]!, `${place} %&?.txt`), randomBytes(place * 50));
    writeFileSync(join(tree, 'large'), randomBytes(23 * MIB + 5));
    const copying = runBeside('rclone', rclone(first, 'copy', tree, ':swift:docs'));
    const anna = authenticate(second, 'demo:anna', key);
    await eventually('some objects are uploaded', async () => anna.status('docs/a/0%20%25%26%3F.txt') === '200');
    const ownsIndex = (node: string) =>
      readFileSync(join(home, node, 'node.log'), 'utf8').includes('answering for files');
    await cluster.killData(cluster.names.find(ownsIndex)!);
    expect(await copying).toMatchObject({ status: 0 });
    run('rclone', rclone(third, 'check', '--download', tree, ':swift:docs'));
    expect(anna.get('docs?delimiter=/').toString()).toBe('a/\nb/\nlarge\né/\n');
    expect(anna.status('docs/large', '-T', join(home, 'key'), '-H', 'If-None-Match: *')).toBe('412');

    // A running download continues with the version that it started on.
    const etag = /^etag: "?(\w+)/im.exec(anna.get('docs/large', '--head').toString())?.[1];
    const copy = join(home, 'copy');
    const slow = runBeside('curl', ['--limit-rate', '6M', '-o', copy, ...anna.arguments('docs/large')]);
    await eventually('a download is in progress', async () => existsSync(copy) && statSync(copy).size > 0);
    expect(anna.status('docs/large', '-T', join(home, 'key'))).toBe('201');
    expect(await slow).toMatchObject({ status: 0 });
    expect(createHash('md5').update(readFileSync(copy)).digest('hex')).toBe(etag);
    expect(anna.get('docs/large').toString()).toBe(key);

    const other = authenticate(third, 'other:bob', bob.key);
    const elsewhere = '/v1/AUTH_demo/docs/large';
    expect(other.status(elsewhere)).toBe('403');
    swift('post', 'docs', '-r', 'other:bob');
    expect(other.status(elsewhere)).toBe('200');
    swift('post', '-m', 'Temp-URL-Key:secret');
    const expires = Math.floor(Date.now() / 1000) + 600;
    const signature = createHmac('sha256', 'secret').update(`GET\n${expires}\n${elsewhere}`).digest('hex');
    expect(
      run('curl', [
        '-sS',
        '--fail',
        new URL(`${elsewhere}?temp_url_sig=${signature}&temp_url_expires=${expires}`, third).href,
      ]).toString(),
    ).toBe(key);

    await cluster.down();
    await cluster.up();
    await eventually('objects are served again', () => isGatewayUp(first));
    expect(anna.get('docs/large').toString()).toBe(key);
    swift('delete', 'docs');
    // The container for snapshots is not listed either while the account has no snapshot.
    expect(anna.get('').toString()).toBe('');
  });
});
