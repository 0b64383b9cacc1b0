/** A tenant with only a URL and a key manages keys and members, and every node follows. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { signedHeaders } from '../../../chaos/process/s3-requests.ts';
import type { KeyView } from '../../../src/api/admin.ts';
import { startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';

const LAUNCHER = resolve('bin/archipelago.js');

daemonTest('a revocation holds at another node when it returns', async () => {
  const cluster = await startCluster({ nodes: 3, store: 'file' });
  const first = (await cluster.jsonVia('n1', 'account', 'create', 'demo')) as KeyView;
  const other = (await cluster.jsonVia('n2', 'account', 'create', 'other')) as KeyView;
  const home = mkdtempSync(join(tmpdir(), 'arch-keys-'));
  atTestEnd(() => rmSync(home, { recursive: true }));
  const tenant = async ({ key }: KeyView, line: string) => {
    const env = { PATH: process.env.PATH, HOME: home, ST_AUTH: first.authUrl!, ST_USER: 'demo:admin', ST_KEY: key };
    const { stdout } = await promisify(execFile)(process.execPath, [LAUNCHER, ...line.split(' ')], { env, cwd: home });
    return stdout;
  };
  /** Returns a function for the statuses of one token and of the S3 keys at the other node. */
  const watch = async ({ user, key, s3 }: KeyView) => {
    const { headers } = await fetch(other.authUrl!, { headers: { 'x-auth-user': `demo:${user}`, 'x-auth-key': key } });
    const url = new URL(other.s3!.endpoint!);
    const statuses = async () => [
      (await fetch(headers.get('x-storage-url')!, { headers: { 'x-auth-token': headers.get('x-auth-token')! } })).ok,
      (await fetch(url, { headers: signedHeaders(s3!, url, { method: 'GET' }) })).ok,
    ];
    expect(await statuses()).toEqual([true, true]);
    return statuses;
  };

  const laptop: KeyView = JSON.parse(await tenant(first, 'key create laptop --json'));
  expect(laptop.s3!.endpoint).toBe(first.s3!.endpoint);
  expect((await fetch(laptop.filesUrl!)).headers.get('content-type')).toContain('text/html');
  const [oldWorks, newWorks] = [await watch(first), await watch(laptop)];
  expect(await tenant(first, 'key rm default')).toContain('It was in use here');
  expect([await oldWorks(), await newWorks()].flat()).toEqual([false, false, true, true]);
  await expect(tenant(laptop, 'key rm laptop')).rejects.toMatchObject({ code: 4 });

  expect(await tenant(laptop, 'key create web --read-only --bucket photos --expires 7d')).toMatch(/^export ST_AUTH=/m);
  expect(await tenant(laptop, 'key ls')).toMatch(/laptop \(current\) +unrestricted.*\nweb +read-only +photos/);
  expect(await tenant(laptop, 'whoami')).toMatch(/account admin\nkey name:? +laptop/);
  expect(await tenant(laptop, 'member add carl')).toMatch(/files page:? +http.*ST_USER='?demo:carl/s);
  expect(await tenant(laptop, 'member rekey carl')).toContain('Replaced all keys of demo:carl');
  expect(await tenant(laptop, 'member ls')).toMatch(/carl +default/);
  expect(await tenant(laptop, 'member rm carl')).toContain('Removed');

  expect(await cluster.json('account', 'info', 'demo')).toMatchObject({ keys: [{ name: 'laptop' }, { name: 'web' }] });
  expect(JSON.stringify(await cluster.json('events'))).toContain('Key web was created by demo:admin with key laptop');
  await cluster.jsonVia('n1', 'account', 'key', 'demo');
  expect(await newWorks()).toEqual([false, false]);
});
