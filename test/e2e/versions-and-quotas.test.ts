/** Conditions, quotas and versions on three nodes: under concurrency, with a dying index owner, and with `swift`. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import { type FileService, indexOwner, requestObject, serveObjects, USER } from '../../chaos/process/file-service.ts';
import { requireTools } from '../support/tools.ts';
import { type Cluster, startCluster } from './support/cluster.ts';
import { daemonTest } from './support/daemon-test.ts';
import { eventually } from './support/wait.ts';

const MIB = 1 << 20;
const UPLOADS = 40;
const KILLS = 4;
const ENABLED = { 'x-versions-enabled': 'true' };

async function send(service: FileService, node: number, method: string, path: string, headers = {}, body?: Buffer) {
  const request = { method, headers, timeoutMs: 120_000, ...(body && { body }) };
  const response = await requestObject(service, node % service.storageUrls.length, path, request);
  if (typeof response === 'string') throw new Error(`${method} ${path}: ${response}`);
  return response;
}

const atOnce = <Result>(work: (number: number) => Promise<Result>) =>
  Promise.all(Array.from({ length: UPLOADS }, (_, number) => work(number)));

async function createOnce(service: FileService, container: string): Promise<void> {
  const responses = await atOnce((number) =>
    send(service, number, 'PUT', `${container}/lock`, { 'if-none-match': '*' }, Buffer.from(`${number}`)),
  );
  const statuses = responses.map(({ status }) => status);
  expect(statuses.toSorted()).toEqual([201, ...Array(UPLOADS - 1).fill(412)]);
  expect(String((await send(service, 1, 'GET', `${container}/lock`)).body)).toBe(`${statuses.indexOf(201)}`);
  expect(JSON.parse(String((await send(service, 2, 'GET', `${container}?versions`)).body))).toHaveLength(1);
}

async function fillQuota(service: FileService, container: string): Promise<void> {
  const responses = await atOnce((number) =>
    send(service, number, 'PUT', `${container}/${number}`, {}, randomBytes(MIB)),
  );
  expect(responses.map(({ status }) => status).toSorted()).toEqual([...Array(10).fill(201), ...Array(30).fill(413)]);
  expect((await send(service, 0, 'HEAD', container)).headers.get('x-container-bytes-used')).toBe(`${10 * MIB}`);
}

/** The gateways retry for their clients, so every upload must succeed. */
async function uploadThroughKills(cluster: Cluster, service: FileService): Promise<void> {
  const acknowledged = new Map<string, string>();
  let [sent, isRunning] = [0, true];
  const uploads = Promise.all(
    Array.from({ length: 6 }, async (_, node) => {
      while (isRunning) {
        const body = `upload ${sent++}`;
        const { status, headers } = await send(service, node, 'PUT', 'history/a', {}, Buffer.from(body));
        expect(status, body).toBe(201);
        acknowledged.set(headers.get('x-object-version-id')!, body);
      }
    }),
  );
  for (let kills = 0; kills <= KILLS; kills++) {
    const target = acknowledged.size + 20;
    await Promise.race([uploads, eventually('uploads continue', () => acknowledged.size >= target)]);
    if (kills === KILLS) break;
    const owner = indexOwner(cluster)!;
    process.kill((kills % 2 === 0 ? cluster.indexPid(owner) : cluster.dataPid(owner))!, 'SIGKILL');
  }
  isRunning = false;
  await uploads;
  const listed: { version_id: string }[] = JSON.parse(
    String((await send(service, 0, 'GET', 'history?versions&prefix=a')).body),
  );
  expect(acknowledged.size).toBe(sent);
  expect(listed.map(({ version_id }) => version_id)).toEqual(
    [...acknowledged.keys()].sort((a, b) => Number(b) - Number(a)),
  );
  await cluster.json('gc', 'run');
  for (const [id, body] of acknowledged)
    expect(String((await send(service, 1, 'GET', `history/a?version-id=${id}`)).body)).toBe(body);
  console.log(`${sent} uploads through ${KILLS} kills of the index owner, and ${listed.length} versions`);
}

async function useSwift(cluster: Cluster, { authUrls, key }: FileService): Promise<void> {
  const swift = async (...args: string[]) =>
    (
      await promisify(execFile)('swift', ['-A', authUrls[0]!, '-U', USER, '-K', key, ...args], {
        cwd: cluster.directory,
      })
    ).stdout;
  await swift('post', 'reports', '-H', 'X-Versions-Enabled: true');
  for (const content of ['one', 'two']) {
    writeFileSync(join(cluster.directory, 'report.txt'), content);
    await swift('upload', 'reports', 'report.txt');
  }
  const [newest, oldest] = (await swift('list', 'reports', '--versions', '--long')).match(/\d{10,}/g)!;
  expect(await swift('download', 'reports', 'report.txt', '--version-id', oldest!, '-o', '-')).toBe('one');
  await swift('delete', 'reports', 'report.txt', '--version-id', newest!);
  expect(await swift('download', 'reports', 'report.txt', '-o', '-')).toBe('one');
  await swift('delete', 'reports', 'report.txt');
  for (const container of ['reports', 'history']) await swift('delete', container, '--versions');
  expect(await swift('list')).not.toMatch(/reports|history/);
}

requireTools(['swift'])('three nodes', () => {
  daemonTest('create an object once, fill a quota exactly, and keep one version for each upload', async () => {
    const cluster = await startCluster();
    const service = await serveObjects(cluster, 'box');
    await send(service, 0, 'PUT', 'history', ENABLED);
    for (const container of ['box', 'history']) await createOnce(service, container);

    await send(service, 0, 'PUT', 'limited', { 'x-container-meta-quota-bytes': `${10 * MIB}` });
    await fillQuota(service, 'limited');
    await send(service, 0, 'PUT', 'unlimited');
    const { usedBytes } = await cluster.json<{ usedBytes: number }>('account', 'quota', 'demo');
    await cluster.json('account', 'quota', 'demo', '--bytes', `${usedBytes + 10 * MIB}`);
    await fillQuota(service, 'unlimited');
    await cluster.json('account', 'quota', 'demo', '--bytes', 'none');

    await uploadThroughKills(cluster, service);
    expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
    await useSwift(cluster, service);
    expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
  });
});
