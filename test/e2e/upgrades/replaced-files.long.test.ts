/** A node keeps running while an upgrade replaces its files, and loads some of them later. */
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { cpSync, readFileSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer, request as httpRequest } from 'node:http';
import type { AddressInfo } from 'node:net';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { type FileService, requestObject, serveObjects } from '../../../chaos/process/file-service.ts';
import { PREVIOUS_LEVEL, previousRelease } from '../../../chaos/process/released.ts';
import { VERSION } from '../../../src/daemon/version.ts';
import { versionOf } from '../../../src/registry/levels.ts';
import { requireTools } from '../../support/tools.ts';
import { ROOT } from '../../tiers.ts';
import { qemuIo, temporaryDirectory } from '../support/clients.ts';
import { type Cluster, newCluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { atTestEnd } from '../support/processes.ts';
import { logOf } from '../support/samples.ts';
import { eventually } from '../support/wait.ts';

/** Large enough for both digest threads. */
const CONTENT = randomBytes(9 << 20);

function install(version: string, home: string): void {
  for (const path of ['bin', 'src', 'package.json', 'node_modules']) {
    rmSync(join(home, path), { recursive: true, force: true });
    if (path === 'node_modules') symlinkSync(join(version, path), join(home, path));
    else cpSync(join(version, path), join(home, path), { recursive: true });
  }
}

/** A backup job that wrongly runs must not contact the default S3 endpoint. */
async function mockS3Endpoint(): Promise<void> {
  const server = createServer((_, response) => response.writeHead(403).end()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  vi.stubEnv('AWS_ENDPOINT_URL_S3', `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  atTestEnd(() => {
    vi.unstubAllEnvs();
    server.close();
  });
}

async function startInstalled(version: string) {
  const home = temporaryDirectory();
  install(version, home);
  const cluster = await startCluster({ nodes: 1, store: 'file', launcher: join(home, 'bin/archipelago.js') });
  await cluster.createVolume('disk', '8M');
  await qemuIo(cluster.uri('disk', 'n1'), 'write -P 0x11 0 1M');
  await cluster.json('volume', 'snapshot', 'disk', 'monday');
  return { cluster, home };
}

async function expectFailure(cluster: Cluster, command: string, message: string): Promise<void> {
  const { status, stdout, stderr } = await cluster.cli(command.split(' '));
  expect.soft(stdout + stderr, command).toContain(message);
  expect.soft(status, command).not.toBe(0);
}

async function expectRoundTrip(service: FileService, name: string): Promise<void> {
  const request = (options: { method: string; body?: Buffer }) =>
    eventually(`the gateway responds to ${options.method}`, async () => {
      const response = await requestObject(service, 0, `box/${name}`, { ...options, timeoutMs: 60_000 });
      return typeof response !== 'string' && response.status !== 503 && response;
    });
  expect((await request({ method: 'PUT', body: CONTENT })).status).toBe(201);
  expect((await request({ method: 'GET' })).body.equals(CONTENT)).toBe(true);
}

/** Announces more manifests than fit into an account's default share, and sends none of their bodies. */
async function expectDocumentLimit({ storageUrls, token }: FileService): Promise<void> {
  const headers = { 'x-auth-token': token, 'content-length': 8 << 20 };
  const url = `${storageUrls[0]}/box/manifest?multipart-manifest=put`;
  const uploads = Array.from({ length: 13 }, () => httpRequest(url, { method: 'PUT', headers }));
  for (const upload of uploads) upload.flushHeaders();
  const [response] = await Promise.race(uploads.map((upload) => once(upload, 'response')));
  for (const upload of uploads) upload.destroy();
  expect(response.statusCode).toBe(503);
}

requireTools(['git', 'npm', 'qemu-io'])('a node whose files were replaced', () => {
  it('starts no data process of this version below the floor', async () => {
    const home = temporaryDirectory();
    install(await previousRelease(), home);
    const cluster = await newCluster();
    cluster.launcher = join(home, 'bin/archipelago.js');
    await cluster.up('--nodes', '1', '--store', 'file', '--keep-level');
    install(ROOT, home);
    await cluster.killData('n1');
    const refusal = `version ${VERSION} is installed, and serves nothing at feature level 1`;
    await eventually('the data process refuses to serve', () => logOf(cluster, 'n1').includes(refusal));
  });

  it('of the previous version keeps serving, and asks for a restart to run jobs', async () => {
    const version = versionOf(PREVIOUS_LEVEL);
    await mockS3Endpoint();
    const { cluster, home } = await startInstalled(await previousRelease());
    const target = temporaryDirectory();
    await cluster.json('volume', 'label', 'disk', 'backup=yes');
    const schedule = ['--label', 'backup=yes', '--cron', '@yearly', '--keep', '1', '--to', target];
    await cluster.json('schedule', 'create', 'nightly', ...schedule);
    install(ROOT, home);

    // The old data process opens its first object index, and the old gateway starts its digest threads.
    const service = await serveObjects(cluster, 'box');
    await expectRoundTrip(service, 'old-processes');
    expect(await cluster.admin('n1').call('GET', '/v1/openapi.json')).toMatchObject({ info: { version } });

    const restart = `host ${hostname()} runs version ${version}, but version ${VERSION} is installed; restart the node`;
    const jobs = ['scrub run', 'volume hash monday', 'volume du', 'schedule run nightly'];
    for (const command of jobs) await expectFailure(cluster, command, restart);
    // Within a node, only the backup process loads the S3 client.
    await expect(cluster.admin('n1').call('GET', '/v1/backups?target=s3://bucket')).rejects.toThrow(restart);

    process.kill(cluster.filesPid('n1')!, 'SIGKILL');
    await expectRoundTrip(service, 'new-gateway');
    await expectDocumentLimit(service);

    // The new data process starts its own log thread and index process.
    const killed = await cluster.killData('n1');
    await eventually('the data process is replaced', () => (cluster.dataPid('n1') ?? killed) !== killed);
    await qemuIo(cluster.uri('disk', 'n1'), 'read -P 0x11 0 1M', 'write -P 0x22 1M 1M');
    await expectRoundTrip(service, 'new-data-process');
    expect(cluster.indexPid('n1')).not.toBeNull();
    for (const command of [
      'volume snapshot disk tuesday',
      'volume check disk',
      'volume resize disk --size 16M',
      'gc run',
    ])
      await cluster.json(...command.split(' '));

    await cluster.down();
    await cluster.up();
    for (const command of jobs) await cluster.json(...command.split(' '));
    await qemuIo(cluster.uri('disk', 'n1'), 'read -P 0x11 0 1M', 'read -P 0x22 1M 1M');
  });

  it('of the previous version asks for a restart to adopt', async () => {
    const { cluster, home } = await startInstalled(await previousRelease());
    await cluster.down();
    await cluster.json('node', 'recover', '--config', join(cluster.directory, 'n1/node.toml'), '--i-accept-loss');
    await cluster.up();
    install(ROOT, home);
    await expectFailure(cluster, 'gc adopt', 'restart the node');
    await cluster.down();
    await cluster.up();
    expect(await cluster.json('gc', 'adopt')).toMatchObject({ collects: true });
  });

  daemonTest('of this version names the cause of a job that cannot run', async () => {
    const { cluster, home } = await startInstalled(ROOT);
    const [entry, manifest] = [join(home, 'src/node/job/main.ts'), join(home, 'package.json')];
    const expectHashFailure = (message: string) => expectFailure(cluster, 'volume hash monday', message);
    renameSync(entry, entry.replace('main.ts', 'original.ts'));
    await expectHashFailure('its files are missing; complete the installation, and restart the node');

    writeFileSync(entry, 'process.exit(7);');
    const crash = await cluster.cli(['volume', 'hash', 'monday']);
    expect(crash.error?.message).toBe('the hash process ended with status 7 before it responded');

    // The first job finds the upgrade after its fork, and the second one before it.
    const upgraded = JSON.stringify({ ...JSON.parse(readFileSync(manifest, 'utf8')), version: '99.0.0' });
    const upgrade = `(await import('node:fs')).writeFileSync(...${JSON.stringify([manifest, upgraded])});`;
    writeFileSync(entry, `${upgrade} await import('./original.ts');`);
    await expectHashFailure(`runs version ${VERSION}, but version 99.0.0 is installed; restart the node`);
    await expectHashFailure('version 99.0.0 is installed');

    install(ROOT, home);
    await cluster.json('volume', 'hash', 'monday');
  });
});
