/**
 * Three daemons under full load and without any fault: a verifying fio and an S3 client at each node, and schedules of
 * snapshots and backups. Every warning or critical finding, on any node, is a violation.
 */
import { randomBytes } from 'node:crypto';
import { mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { AdminClient, type AdminRequest } from '../../../src/api/client/client.ts';
import { systemClock } from '../../../src/daemon/clock.ts';
import { type Cluster, startCluster } from '../cluster.ts';
import { runFio } from '../fio.ts';
import { type S3Keys, signedHeaders } from '../s3-requests.ts';
import { countFor, type Soak } from '../soak.ts';
import { eventually, sleepUntilAborted } from '../wait.ts';

const POLL_MS = 1000;
const OBJECT_BYTES = 64 << 10;
/** Overwritten data stays in the store for hours, so the clients mostly read. */
const READS_PER_UPLOAD = 8;
const LABELS = { soak: 'health' };

export const soak: Soak = {
  name: 'health',
  summary: 'fio, S3 clients and schedules saturate three nodes, and no node reports a health finding',
  minutes: 10,
  async run({ minutes, note, atEnd, signal, upArguments = [] }) {
    const cluster = await startCluster(atEnd, ...upArguments);
    const requests = cluster.nodes.map(({ adminSocket }) => new AdminClient(adminSocket, systemClock).request);
    const request = requests[0]!;
    const { s3 } = await cluster.json<{ s3: S3Keys }>('account', 'create', 'demo');
    const urls = await eventually('all gateways serve', async () => {
      const gateways = (await request('clusterStatus')).nodes.map(({ probes }) => probes?.gateway);
      return gateways.every((gateway) => gateway?.state === 'serving') && gateways.map((gateway) => gateway!.url);
    });
    await createScheduledVolumes(cluster, request);

    const counts = { polls: 0, longestPollMs: 0, writes: 0, objectRequests: 0, violations: 0 };
    const violation = (text: string) => {
      counts.violations++;
      note(text);
    };
    const stop = new AbortController();
    const guests = cluster.names.map(async (name) => {
      const job = { uri: cluster.uri(name, name), seconds: 86_400, size: '32m', queueDepth: 32, stop: stop.signal };
      const { status, stderr, writes } = await runFio(atEnd, job);
      counts.writes += writes;
      if (status !== 0 || writes === 0) violation(`fio at ${name} has failed: ${stderr}`);
    });
    const clients = urls.map((url, place) =>
      useBucket(`${url}/bucket-${place}`, s3, stop.signal, () => counts.objectRequests++).catch((error: unknown) =>
        violation(`the S3 client of ${url} has failed: ${error}`),
      ),
    );
    const observers = cluster.names.map(async (name, place) => {
      for (let left = countFor(minutes, 60_000 / POLL_MS); left > 0 && !signal.aborted; left--) {
        const startedMs = systemClock.nowMs();
        const { findings } = await requests[place]!('health');
        const elapsedMs = Math.round(systemClock.nowMs() - startedMs);
        counts.polls++;
        counts.longestPollMs = Math.max(counts.longestPollMs, elapsedMs);
        for (const { severity, code, message } of findings)
          if (severity !== 'note') violation(`${name} reports ${code}: ${message}`);
        await sleepUntilAborted(Math.max(0, POLL_MS - elapsedMs), signal);
      }
    });
    await Promise.all(observers).finally(() => stop.abort());
    await Promise.all([...guests, ...clients]);
    if (signal.aborted) return counts;
    await eventually('both schedules have completed a run', async () =>
      (await request('listSchedules')).every(({ lastRun }) => lastRun?.ok),
    );
    return counts;
  },
};

/** Each volume has the name of its owner. */
async function createScheduledVolumes(cluster: Cluster, request: AdminRequest): Promise<void> {
  for (const name of cluster.names) {
    await cluster.createVolume(name, '32M', name);
    await request('labelVolume', { name, body: LABELS });
  }
  const target = join(dirname(cluster.directory), 'backups');
  mkdirSync(target);
  await request('createSchedule', { body: { name: 'snapshots', labels: LABELS, cron: '30 * * * * *', keep: 2 } });
  await request('createSchedule', {
    body: { name: 'backups', labels: LABELS, cron: '*/3 * * * *', keep: 1, target, ...cluster.plainTarget },
  });
  await request('runSchedule', { name: 'backups' });
}

/** Uploads objects and verifies them until `stop`. */
async function useBucket(bucketUrl: string, keys: S3Keys, stop: AbortSignal, completed: () => void): Promise<void> {
  const send = async (method: string, path: string, body?: Buffer<ArrayBuffer>) => {
    const url = new URL(bucketUrl + path);
    const content = { method, ...(body && { body }) };
    const response = await fetch(url, { ...content, headers: signedHeaders(keys, url, { ...content, headers: {} }) });
    if (!response.ok) throw new Error(`${method} ${url} has status ${response.status}`);
    completed();
    return response.bytes();
  };
  await send('PUT', '');
  for (let count = 0; !stop.aborted; count++) {
    const [path, body] = [`/object-${count % 100}`, randomBytes(OBJECT_BYTES)];
    await send('PUT', path, body);
    for (let read = 0; read < READS_PER_UPLOAD; read++)
      if (!body.equals(await send('GET', path))) throw new Error(`${path} has the wrong content`);
  }
}
