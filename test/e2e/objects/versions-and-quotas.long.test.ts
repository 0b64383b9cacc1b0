/** Conditions, quotas and versions over Swift and S3, on three nodes, with races and a dying index owner. */
import { execFile } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect } from 'vitest';
import {
  type FileService,
  indexOwner,
  type ObjectResponse,
  requestObject,
  type Sent,
  serveObjects,
  USER,
} from '../../../chaos/process/file-service.ts';
import { beginUpload, completion, elementsOf, md5 } from '../../../chaos/process/s3-requests.ts';
import { requireTools } from '../../support/tools.ts';
import { type Cluster, startCluster } from '../support/cluster.ts';
import { daemonTest } from '../support/daemon-test.ts';
import { eventually } from '../support/wait.ts';

const MIB = 1 << 20;
const UPLOADS = 40;
const KILLS = 4;
const ENABLED = { 'x-versions-enabled': 'true' };

async function send(service: FileService, node: number, method: string, path: string, more: Sent = {}) {
  const request = { method, timeoutMs: 120_000, ...more };
  const response = await requestObject(service, node % service.storageUrls.length, path, request);
  if (typeof response === 'string') throw new Error(`${method} ${path}: ${response}`);
  return response;
}

/** A way to store an object, and the statuses of its protocol. */
interface Writer {
  readonly created: number;
  readonly overQuota: number;
  readonly versionHeader: string;
  /** What each object leaves free for the refused uploads, which stay open and are charged for their metadata. */
  readonly spareBytes?: number;
  put(node: number, path: string, body: Buffer, headers?: Record<string, string>): Promise<ObjectResponse>;
}

function writersOf(service: FileService): Record<'swift' | 's3' | 'multipart', Writer> {
  const s3 = { created: 200, overQuota: 403, versionHeader: 'x-amz-version-id' };
  return {
    swift: {
      created: 201,
      overQuota: 413,
      versionHeader: 'x-object-version-id',
      put: (node, path, body, headers = {}) => send(service, node, 'PUT', path, { body, headers }),
    },
    s3: {
      ...s3,
      put: (node, path, body, headers = {}) => send(service, node, 'PUT', path, { body, headers, isS3: true }),
    },
    multipart: {
      ...s3,
      spareBytes: 4096,
      async put(node, path, body, headers = {}) {
        const upload = await beginUpload((method, to, more) => send(service, node, method, to, more), path);
        const part = await send(service, node + 1, 'PUT', `${upload}&partNumber=1`, { body, isS3: true });
        if (part.status !== 200) return part;
        return send(service, node + 2, 'POST', upload, { body: completion([md5(body)]), headers, isS3: true });
      },
    },
  };
}

const atOnce = <Result>(work: (number: number) => Promise<Result>) =>
  Promise.all(Array.from({ length: UPLOADS }, (_, number) => work(number)));

async function versionsOf(service: FileService, container: string, prefix: string): Promise<string[]> {
  const { body } = await send(service, 0, 'GET', `${container}?versions&prefix=${prefix}`);
  return JSON.parse(String(body)).map((row: { version_id: string }) => row.version_id);
}

async function createOnce(service: FileService, { put, created }: Writer, container: string, name: string) {
  const path = `${container}/${name}`;
  const responses = await atOnce((number) => put(number, path, Buffer.from(`${number}`), { 'if-none-match': '*' }));
  const statuses = responses.map(({ status }) => status);
  expect(statuses.toSorted(), path).toEqual([created, ...Array(UPLOADS - 1).fill(412)]);
  expect(String((await send(service, 1, 'GET', path)).body)).toBe(`${statuses.indexOf(created)}`);
  expect(await versionsOf(service, container, name)).toHaveLength(1);
}

async function fillQuota(service: FileService, writer: Writer, container: string): Promise<void> {
  const { put, created, overQuota, spareBytes = 0 } = writer;
  const bytes = MIB - spareBytes;
  const responses = await atOnce((number) => put(number, `${container}/${number}`, randomBytes(bytes)));
  const statuses = responses.map(({ status }) => status);
  expect(statuses.toSorted(), container).toEqual([...Array(10).fill(created), ...Array(30).fill(overQuota)]);
  expect((await send(service, 0, 'HEAD', container)).headers.get('x-container-bytes-used')).toBe(`${10 * bytes}`);
}

/** The gateways retry for their clients, so every upload must succeed. */
async function uploadThroughKills(cluster: Cluster, service: FileService): Promise<void> {
  const writers = Object.entries(writersOf(service));
  const acknowledged = new Map<string, string>();
  const counts = writers.map(() => 0);
  let [sent, isRunning] = [0, true];
  const uploads = Promise.all(
    Array.from({ length: 3 * writers.length }, async (_, client) => {
      const place = Math.floor(client / 3);
      const [name, { put, created, versionHeader }] = writers[place]!;
      while (isRunning) {
        const body = `${name} upload ${sent++}`;
        const { status, headers } = await put(client, 'history/a', Buffer.from(body));
        expect(status, body).toBe(created);
        acknowledged.set(headers.get(versionHeader)!, body);
        counts[place]!++;
      }
    }),
  );
  for (let kills = 0; kills <= KILLS; kills++) {
    const targets = counts.map((count) => count + 10);
    const hasProgress = () => counts.every((count, place) => count >= targets[place]!);
    await Promise.race([uploads, eventually('uploads continue', hasProgress)]);
    if (kills === KILLS) break;
    const owner = indexOwner(cluster)!;
    process.kill((kills % 2 === 0 ? cluster.indexPid(owner) : cluster.dataPid(owner))!, 'SIGKILL');
  }
  isRunning = false;
  await uploads;
  const listed = await versionsOf(service, 'history', 'a');
  expect(acknowledged.size).toBe(sent);
  expect(listed).toEqual([...acknowledged.keys()].sort((a, b) => Number(b) - Number(a)));
  const unfinished = await send(service, 0, 'GET', 'history?uploads&prefix=a', { isS3: true });
  expect([unfinished.status, elementsOf(unfinished.body, 'UploadId')]).toEqual([200, []]);
  await cluster.json('gc', 'run');
  for (const [id, body] of acknowledged) {
    expect(String((await send(service, 1, 'GET', `history/a?version-id=${id}`)).body)).toBe(body);
    expect(String((await send(service, 2, 'GET', `history/a?versionId=${id}`, { isS3: true })).body)).toBe(body);
  }
  const each = writers.map(([name], place) => `${counts[place]} ${name}`).join(', ');
  console.log(`${sent} uploads (${each}) through ${KILLS} kills of the index owner, and ${listed.length} versions`);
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
    await send(service, 0, 'PUT', 'history', { headers: ENABLED });
    for (const [name, writer] of Object.entries(writersOf(service))) {
      for (const container of ['box', 'history']) await createOnce(service, writer, container, `once-${name}`);

      const headers = { 'x-container-meta-quota-bytes': `${10 * MIB}` };
      await send(service, 0, 'PUT', `limited-${name}`, { headers });
      await fillQuota(service, writer, `limited-${name}`);
      await send(service, 0, 'PUT', `unlimited-${name}`);
      const { usedBytes } = await cluster.json<{ usedBytes: number }>('account', 'quota', 'demo');
      await cluster.json('account', 'quota', 'demo', '--bytes', `${usedBytes + 10 * MIB}`);
      await fillQuota(service, writer, `unlimited-${name}`);
      await cluster.json('account', 'quota', 'demo', '--bytes', 'none');
    }

    await uploadThroughKills(cluster, service);
    expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
    await useSwift(cluster, service);
    expect(await cluster.json('objects', 'check')).toMatchObject({ ok: true });
  });
});
