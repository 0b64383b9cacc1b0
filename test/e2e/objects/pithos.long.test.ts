/** Objects that were uploaded by hashmap, with real Swift clients and through the end of an account. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { BLOCK, hashmapOf } from '../../gateway/swift/pithos.ts';
import { requireTools } from '../../support/tools.ts';
import { shareCluster } from '../support/cluster.ts';
import { pithosUser } from '../support/pithos.ts';
import { run } from '../support/processes.ts';

const CONTENT = randomBytes(BLOCK + 100_000);

requireTools(['swift', 'rclone'])('an object without an MD5', () => {
  const cluster = shareCluster({ nodes: 1 });

  it('is downloaded, checked, replaced, renamed and deleted by swift and rclone', async () => {
    const home = mkdtempSync(join(tmpdir(), 'e2e-'));
    onTestFinished(() => rmSync(home, { recursive: true }));
    const { key, authUrl, request, post, putHashmap, read } = await pithosUser(cluster(), 'n1', 'demo:anna');
    await request('PUT', 'demo/box');
    await post(CONTENT);
    for (const name of 'abcde') expect(await putHashmap(`demo/box/${name}`, CONTENT)).toBe(201);
    const swift = (...args: string[]) => run('swift', ['-A', authUrl, '-U', 'demo:anna', '-K', key, ...args]);
    const remote = ['--config', '/dev/null', '--swift-auth', authUrl, '--swift-user', 'demo:anna', '--swift-key', key];
    const rclone = (...args: string[]) => run('rclone', [...remote, '--retries', '1', ...args]);

    await swift('download', 'box', 'a', '-o', join(home, 'a'));
    await rclone('copyto', ':swift:box/b', join(home, 'b'));
    for (const name of 'ab') expect(readFileSync(join(home, name)).equals(CONTENT)).toBe(true);
    await rclone('check', '--one-way', home, ':swift:box');

    writeFileSync(join(home, 'a'), 'newer');
    await swift('upload', 'box', join(home, 'a'), '--object-name', 'a');
    await rclone('copyto', join(home, 'a'), ':swift:box/b');
    await swift('delete', 'box', 'c');
    await rclone('deletefile', ':swift:box/d');
    await rclone('moveto', ':swift:box/e', ':swift:box/f');
    await swift('copy', '--destination', '/box/g', 'box', 'f');
    expect(String(await read('demo/box'))).toBe('a\nb\nf\ng\n');
    for (const name of 'ab') expect(String(await read(`demo/box/${name}`))).toBe('newer');
    for (const name of 'fg') expect((await read(`demo/box/${name}`)).equals(CONTENT)).toBe(true);
  });

  it.each([['--purge'], []])("is unknown to the account's next tenant (%#)", async (...flags) => {
    const account = `tenant${flags.length}`;
    const first = await pithosUser(cluster(), 'n1', `${account}:admin`);
    await first.request('PUT', `${account}/box`);
    await first.post(CONTENT);
    expect(await first.putHashmap(`${account}/box/a`, CONTENT)).toBe(201);
    for (const path of flags.length === 0 ? ['box/a', 'box'] : []) await first.request('DELETE', `${account}/${path}`);
    await cluster().json('account', 'rm', account, ...flags);
    const next = await pithosUser(cluster(), 'n1', `${account}:admin`);
    await next.request('PUT', `${account}/box`);
    expect(await next.putHashmap(`${account}/box/a`, CONTENT)).toEqual(hashmapOf(CONTENT).hashes);
  });
});
