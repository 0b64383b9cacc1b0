/** The path of an orchestrator with an `operator` token: from an image to a volume, a clone and an image again. */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import type { Sections } from '../../../src/integrations/openstack/settings.ts';
import { requireTools } from '../../support/tools.ts';
import { openAdminPorts } from '../support/admin-ports.ts';
import { compare, qemuIo } from '../support/clients.ts';
import { startCluster, type VolumeInfo } from '../support/cluster.ts';
import { authenticate, isGatewayUp } from '../support/object-clients.ts';
import { run } from '../support/processes.ts';
import { eventually } from '../support/wait.ts';

requireTools(['curl', 'qemu-img', 'qemu-io'])('an operator token with a bucket', () => {
  it('clones an image and a volume, and publishes a snapshot', async () => {
    const cluster = await startCluster({ nodes: 1 });
    const config = join(cluster.directory, 'n1/node.toml');
    writeFileSync(config, `host = "Compute1"\n${readFileSync(config, 'utf8')}`);
    // This restarts the node.
    const send = await openAdminPorts(cluster);
    await eventually(
      'the host is recorded',
      async () => (await cluster.cli(['node', 'hosts', 'compute1'])).status === 0,
    );
    expect(await cluster.json('node', 'hosts')).toEqual([{ host: 'compute1', nodes: ['n1'] }]);

    const { key, authUrl } = await cluster.json<{ key: string; authUrl: string }>('account', 'create', 'glance');
    await eventually('the object gateway is up', () => isGatewayUp(authUrl));
    const files = authenticate(authUrl, 'glance:admin', key);
    const [raw, qcow2] = [join(cluster.directory, 'disk.raw'), join(cluster.directory, 'disk.qcow2')];
    const content = randomBytes(5 << 20);
    writeFileSync(raw, content);
    await run('qemu-img', ['convert', '-O', 'qcow2', raw, qcow2]);
    expect([files.status('images', '-X', 'PUT'), files.status('images/1', '-T', qcow2)]).toEqual(['201', '201']);
    const flags = ['--role', 'operator', '--bucket', '/glance/images', '--publish'];
    const { token } = await cluster.json<{ token: string }>('token', 'create', 'cinder', ...flags);
    const post = async (path: string, body: object) =>
      (await send('n1', token, `POST /v1/${path}?ifMissing=true`, body)).status;

    const settings = await cluster.json<Record<string, { sections: Sections }>>('openstack', 'config');
    const [cinder, glance] = ['cinder', 'glance'].map((service) => settings[service]!.sections['archipelago']!);
    expect(`${glance!['archipelago_store_url']}/auth/v1.0`).toBe(authUrl);
    const whoami = await fetch(`${cinder!['archipelago_api']}/v1/whoami`, {
      headers: { authorization: `Bearer ${token}` },
    });
    expect(await whoami.json()).toMatchObject({
      buckets: [`/${cinder!['archipelago_image_bucket']}`],
      mayPublish: true,
    });

    const request = { name: 'vm', file: '/glance/images/1', format: 'qcow2', account: null, labels: { project: 'a' } };
    expect([await post('files/clone', request), await post('files/clone', request)]).toEqual([201, 201]);
    expect(await post('files/clone', { name: 'other', file: '/glance/private/1' })).toBe(403);
    expect((await cluster.json<VolumeInfo>('volume', 'info', 'vm')).labels).toEqual({ project: 'a' });
    expect(await compare(raw, cluster.uri('vm', 'n1'))).toEqual(['Images are identical.']);

    // The guest makes its disk look like a qcow2 image.
    await qemuIo(cluster.uri('vm', 'n1'), `write -s ${qcow2} 0 64k`, 'flush');
    readFileSync(qcow2).copy(content, 0, 0, 65536);
    await cluster.json('volume', 'clone', '--volume', 'vm', 'copy');
    expect(await post('volumes/vm/clone', { name: 'copy' })).toBe(201);
    expect((await cluster.json<VolumeInfo[]>('volume', 'ls')).filter(({ kind }) => kind !== 'volume')).toEqual([]);

    await cluster.json('volume', 'snapshot', 'copy@image');
    expect(await post('snapshots/copy@image/object', { file: '/glance/images/2' })).toBe(201);
    await cluster.json('volume', 'publish', 'copy@image', 'object:/glance/images/2', '--if-missing');
    await cluster.json('volume', 'rm', '--permanent', 'copy@image', 'copy', 'vm');
    await cluster.json('gc', 'run', '--now');
    expect(files.get('images/2').equals(content)).toBe(true);
    const clone = (...more: string[]) => cluster.cli(['volume', 'clone', 'object:/glance/images/2', 'next', ...more]);
    expect((await clone('--format', 'qcow2')).error).toMatchObject({
      message: '/glance/images/2 is not in qcow2 format',
    });
    expect((await clone('--format', 'raw', '--no-account')).status).toBe(0);
    expect((await cluster.json<VolumeInfo>('volume', 'info', 'next')).labels).toEqual({});
  });
});
