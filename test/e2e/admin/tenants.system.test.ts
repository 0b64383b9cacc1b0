/** The lifecycle of an account on three nodes: its clones, its usage, its removal and its purge. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { requireTools } from '../../support/tools.ts';
import { shareCluster } from '../support/cluster.ts';
import { authenticate, isGatewayUp } from '../support/object-clients.ts';
import { run, runToEnd } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

const MIB = 2 ** 20;
const IMAGE = 'object:/demo/images/disk.qcow2';

requireTools(['curl', 'qemu-img', 'qemu-io'])('an account', () => {
  const cluster = shareCluster();
  const curl = (...args: string[]) => run('curl', ['-s', ...args]);

  it('is named by clones, shows its usage, closes with its last user, and is purged', async () => {
    const home = mkdtempSync(join(tmpdir(), 'e2e-'));
    onTestFinished(() => rmSync(home, { recursive: true }));
    const image = join(home, 'disk.qcow2');
    await run('qemu-img', ['create', '-f', 'qcow2', image, '64M']);
    await run('qemu-io', ['-c', 'write -P 7 8M 64k', image]);
    const { key, authUrl } = await cluster().jsonVia<{ key: string; authUrl: string }>(
      'n1',
      'account',
      'create',
      'demo',
    );
    await eventually('objects are served', () => isGatewayUp(authUrl));
    const demo = authenticate(authUrl, 'demo:admin', key);
    expect([
      demo.status('images', '-X', 'PUT', '-H', 'X-Container-Read: .r:*'),
      demo.status('images/disk.qcow2', '-T', image),
    ]).toEqual(['201', '201']);

    expect((await cluster().cli(['volume', 'clone', IMAGE, 'small', '--size', '16M'])).error).toMatchObject({
      hint: 'request a larger size',
    });
    expect(await cluster().json('volume', 'clone', IMAGE, 'stranger')).toMatchObject({ account: null });
    expect(await cluster().json('volume', 'clone', IMAGE, 'own', '--account', 'demo')).toMatchObject({
      account: 'demo',
    });
    await cluster().json('volume', 'snapshot', 'own', 'monday');
    const vlmc = (...args: string[]) =>
      runToEnd(
        process.execPath,
        [join(import.meta.dirname, '../../../bin/vlmc.js'), 'create', '--snap', 'monday', ...args],
        {
          environment: { ARCHIPELAGO_SOCKET: cluster().admin('n1').socketPath },
        },
      );
    expect((await vlmc('inheriting')).stderr).toContain('belongs to account demo');
    expect(await vlmc('--account', 'other', 'foreign')).toMatchObject({ status: 0, stderr: '' });

    await cluster().json('account', 'rm', 'demo');
    const publicUrl = new URL('/v1/AUTH_demo/images/disk.qcow2', authUrl).href;
    await eventually(
      'the public object is refused',
      async () => (await curl('-o', '/dev/null', '-w', '%{http_code}', publicUrl)) === '401',
    );
    expect((await cluster().cli(['account', 'create', 'demo'])).error).toMatchObject({ code: 'exists' });
    await eventually('n2 shows the usage', async () => {
      const metrics = await curl('--unix-socket', cluster().admin('n2').socketPath, 'http://node/metrics');
      return metrics.includes(`archipelago_account_unpacked_bytes{account="demo"} ${4 * MIB}\n`);
    });

    expect(await cluster().jsonVia('n3', 'account', 'rm', 'demo', '--purge')).toMatchObject({
      users: 0,
      objects: 1,
      containers: 1,
      volumes: 3,
    });
    const volumes = await cluster().json<{ name: string }[]>('volume', 'ls');
    expect(volumes.map(({ name }) => name)).toEqual(
      expect.arrayContaining(['foreign', 'inheriting', 'monday', 'own', 'stranger']),
    );
    expect(await cluster().json('account', 'ls', '--all')).toMatchObject([
      { account: 'other', user: null, volumes: 1 },
    ]);
    await cluster().json('account', 'create', 'demo');
  });

  it('loses its tokens at every node when the secret is rotated, and keeps its key', async () => {
    const made = await cluster().jsonVia<{ key: string; authUrl: string }>('n1', 'account', 'create', 'rotating');
    const urlOf = async (node: string) =>
      (await cluster().jsonVia<{ authUrl: string }>(node, 'account', 'create', `at-${node}`)).authUrl;
    const urls = [made.authUrl, await urlOf('n2'), await urlOf('n3')];
    for (const url of urls) await eventually('objects are served', () => isGatewayUp(url));
    const authenticateEverywhere = () => urls.map((url) => authenticate(url, 'rotating:admin', made.key));
    const before = authenticateEverywhere();
    expect(before.map((client) => client.status('', '-I'))).toEqual(['204', '204', '204']);

    expect(await cluster().jsonVia('n2', 'cluster', 'rotate-secret')).toEqual({ rotated: true });
    expect(before.map((client) => client.status('', '-I'))).toEqual(['401', '401', '401']);
    expect(authenticateEverywhere().map((client) => client.status('', '-I'))).toEqual(['204', '204', '204']);
  });
});
